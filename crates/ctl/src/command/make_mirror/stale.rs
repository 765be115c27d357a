//! Keys of a mirror that its source does not have. They were deleted while `make-mirror` did not run, or have another
//! origin. Only the user can tell which, so the mirror neither keeps nor deletes them unasked.

use super::first_copy::FirstCopy;
use crate::exit::{Failure, Result};
use crate::go::quote;
use bytes::Bytes;
use model::Rejection;
use rpc_client::pb::etcdserverpb::RangeRequest;
use rpc_client::{Client, kv, outlast_outage};
use std::collections::HashSet;
use support::seeded_bugs::seeded_bug;

/// Keys in one read.
const PAGE: i64 = 1000;
/// Keys that are printed.
const NAMED_MAX: u64 = 20;

support::seeded_bugs::declare! {
    /// Bugs that the model of a mirror's start must find.
    pub(crate) enum MirrorBug {
        /// The mirror runs although it keeps deleted keys.
        KeepsStaleKeys,
        /// The wrong source empties the destination.
        ReplacesUnasked,
        /// An empty destination is refused.
        RefusesFirstRun,
    }
}

/// What becomes of stale keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Policy {
    /// The default.
    Refuse,
    /// `--prune=false`
    Keep,
    /// `--prune`, which must leave one of the destination's keys.
    Prune,
    /// `--prune --replace-all`
    ReplaceAll,
}

impl Policy {
    pub(super) fn deletes(self) -> bool {
        matches!(self, Policy::Prune | Policy::ReplaceAll)
    }

    /// Returns why a mirror may not start, given the numbers of the destination's keys that the source lacks and has.
    #[seeded_bug(MirrorBug::KeepsStaleKeys, self == Policy::Refuse => false)]
    #[seeded_bug(MirrorBug::ReplacesUnasked, shared == 0 => false)]
    #[seeded_bug(MirrorBug::RefusesFirstRun, stale == 0 => false)]
    fn refusal(self, stale: u64, shared: u64) -> Option<&'static str> {
        if stale == 0 {
            None
        } else if self == Policy::Refuse {
            Some(
                "If the source has deleted them, add `--prune` to delete them here too. If they are the destination's own, \
                 choose a separate `--dest-prefix`, or keep them with `--prune=false`",
            )
        } else if self == Policy::Prune && shared == 0 {
            Some(
                "`--prune` would keep none of the destination's keys. Check the prefixes, and which cluster is the source. If \
                 you mean to replace all of them, add `--replace-all`",
            )
        } else {
            None
        }
    }
}

/// Finds the stale keys of a destination, one range after the other.
pub(super) struct StaleKeys<'a> {
    destination: &'a Client,
    /// Keys with this prefix are the originals, because source and destination are one cluster.
    originals: Option<(u64, Bytes)>,
    found: u64,
    /// The first of them, unless they are deleted.
    names: Vec<String>,
    /// The number of keys that both sides have.
    shared: u64,
}

impl<'a> StaleKeys<'a> {
    pub(super) fn new(destination: &'a Client) -> StaleKeys<'a> {
        StaleKeys {
            destination,
            originals: None,
            found: 0,
            names: Vec::new(),
            shared: 0,
        }
    }

    /// Leaves out the keys with `prefix` if the destination has this cluster ID.
    pub(super) fn protect(&mut self, cluster: u64, prefix: Bytes) {
        self.originals = Some((cluster, prefix));
    }

    /// Counts the keys of a range of the destination that are not in `expected`. With a `copy`, deletes them as a part of it.
    pub(super) async fn check(
        &mut self,
        mut key: Bytes,
        range_end: Bytes,
        expected: &HashSet<Bytes>,
        mut copy: Option<&mut FirstCopy<'_>>,
    ) -> Result {
        loop {
            let request = RangeRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                limit: PAGE,
                keys_only: true,
                ..Default::default()
            };
            let page = match outlast_outage(|| self.destination.range(request.clone())).await {
                Err(error) if error.is(Rejection::PermissionDenied) => {
                    return Err(Failure::error(format!(
                        "{error}\nThe destination may have keys that the source has deleted. Let its user read them, or \
                         keep such keys with `--prune=false`."
                    )));
                }
                page => page?,
            };
            let cluster = page.header.unwrap_or_default().cluster_id;
            for found in kv::key_values(&page.kvs)? {
                key = [&found.key[..], &[0]].concat().into();
                let is_original =
                    |(id, prefix): &(u64, Bytes)| *id == cluster && found.key.starts_with(prefix);
                if expected.contains(&found.key) {
                    self.shared += 1;
                } else if !self.originals.as_ref().is_some_and(is_original) {
                    self.handle(found.key, copy.as_deref_mut()).await?;
                }
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn handle(&mut self, key: Bytes, copy: Option<&mut FirstCopy<'_>>) -> Result {
        let (name, deletes) = (quote(&key), copy.is_some());
        if let Some(copy) = copy {
            copy.delete(key).await?;
        }
        self.found += 1;
        match deletes {
            _ if self.found > NAMED_MAX => {}
            true => print_error!("Deleted {name}, which the source does not have."),
            false => self.names.push(name),
        }
        Ok(())
    }

    /// Fails if the mirror may not start with the keys that were found.
    pub(super) fn check_policy(&self, policy: Policy) -> Result {
        let Some(advice) = policy.refusal(self.found, self.shared) else {
            return Ok(());
        };
        let more = if self.found > NAMED_MAX { ", ..." } else { "" };
        Err(Failure::error(format!(
            "keys only in the destination: {} ({}{more})\n{advice}.\nNothing was changed.",
            self.found,
            self.names.join(", ")
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries all pairs of stores with up to three keys, each of which is a bit.
    fn starts_exactly_if_harmless() -> bool {
        let policies = [Policy::Refuse, Policy::Keep, Policy::Prune, Policy::ReplaceAll];
        (0..64u8).all(|both| {
            let source = both & 7;
            let destination = both >> 3;
            policies.into_iter().all(|policy| {
                let after = if policy.deletes() {
                    source
                } else {
                    source | destination
                };
                let is_wrong = after != source && policy != Policy::Keep;
                let is_wiped = destination != 0 && destination & after == 0 && policy != Policy::ReplaceAll;
                let [stale, shared] = [!source, source].map(|mask| (destination & mask).count_ones().into());
                policy.refusal(stale, shared).is_some() == (is_wrong || is_wiped)
            })
        })
    }

    #[test]
    fn a_mirror_starts_exactly_if_it_neither_keeps_nor_replaces_keys_unasked() {
        assert!(starts_exactly_if_harmless());
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, MirrorBug, || !starts_exactly_if_harmless());
}

//! Decides whether a quota allows a write, given its usage.

use super::{Quota, QuotaScope, ScopeUsage};
use crate::space::SpaceBug;
use crate::{Error, Result};
use mvcc::Usage;
use support::seeded_bugs::seeded_bug;

/// Room above a limit for writes that only enlarge existing keys: the most that such a write may add, and the part of
/// the limit. Kubernetes deletes an object by first adding a timestamp to it, and then updates its status. The second
/// reserve keeps room for the timestamps when other updates have used up the first.
const RESERVES: [(i64, u64); 2] = [(4096, 20), (128, 4)];

/// Space of the whole store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreSpace {
    /// Quota of the store; `None` if history cannot fill it.
    pub(crate) quota: Option<u64>,
    pub(crate) in_use: u64,
}

impl Quota {
    /// Returns the maximum size of the history of this quota, which is one of `all`.
    ///
    /// The limit only keeps one tenant from filling the store, so it rejects nothing while half of the store is free. In a
    /// nearly full store, the quotas share half of the space that their live keys cannot fill, in proportion to their sizes.
    pub(crate) fn history_max(&self, all: &[Quota], store: StoreSpace) -> Option<u64> {
        let (own, quota) = (self.bytes_max?, store.quota?);
        let sum: u128 = all
            .iter()
            .filter_map(|quota| quota.bytes_max)
            .map(u128::from)
            .sum();
        let shared = u128::from(quota).saturating_sub(sum) / 2;
        let share = ((shared * u128::from(own) / sum.max(1)) as u64).max(own / 4);
        // Keys without a quota may need the space.
        let is_nearly_full = store.in_use >= quota - quota / 5;
        Some(if is_nearly_full {
            share.min(own)
        } else {
            share.max(quota / 2)
        })
    }

    /// Rejects a write that adds `growth` to the live keys, if they would exceed a limit.
    pub(super) fn allows(&self, usage: Usage, growth: Usage) -> Result<()> {
        let limits = [
            ("keys", self.keys_max, usage.keys, growth.keys),
            ("bytes", self.bytes_max, usage.bytes, growth.bytes),
        ];
        for (unit, max, used, added) in limits {
            let Some(max) = max.filter(|_| added > 0) else {
                continue;
            };
            if used.saturating_add(added).max(0) as u64 > max {
                return Err(Error::QuotaExceeded(format!(
                    "etcdserver: quota exceeded: {} uses {used} of {max} {unit}, and the request adds {added}; delete \
                     keys, or raise {}",
                    self.scope,
                    self.setting()
                )));
            }
        }
        Ok(())
    }

    /// Like [`Quota::allows`], but with the reserves and the history.
    #[seeded_bug(SpaceBug::HistoryUnlimited, history_max => None)]
    pub(super) fn admits(&self, usage: ScopeUsage, growth: Usage, history_max: Option<u64>) -> Result<()> {
        // After the limit was lowered, the reserves begin at the size that the keys had then.
        let base = self.bytes_max.unwrap_or(u64::MAX).max(size(usage.initial_bytes));
        let fits_reserve = reserve(base, growth)
            .is_some_and(|reserve| size(usage.live.bytes + growth.bytes) <= base.saturating_add(reserve));
        if !fits_reserve {
            self.allows(usage.live, growth)?;
        }
        let Some(max) = history_max else {
            return Ok(());
        };
        // The write itself is not added, so that a value above the limit can be replaced once per compaction.
        if size(usage.history) <= max.saturating_add(reserve(max, growth).unwrap_or(0)) {
            return Ok(());
        }
        Err(Error::QuotaExceeded(format!(
            "etcdserver: quota exceeded: {} uses {} of {max} bytes of history; wait for a compaction, set a shorter \
             auto-compaction-retention, or raise {}",
            self.scope,
            usage.history,
            self.setting()
        )))
    }

    fn setting(&self) -> &'static str {
        match self.scope {
            QuotaScope::Prefix(_) => "quota-prefixes",
            QuotaScope::User(_) => "quota-users",
        }
    }
}

fn size(bytes: i64) -> u64 {
    bytes.max(0) as u64
}

/// Returns by how much a write that adds `growth` may exceed `limit`; `None` if no reserve is meant for it.
#[seeded_bug(SpaceBug::NoReserve, return None)]
#[seeded_bug(SpaceBug::ReserveUnbounded, limit / part => u64::MAX)]
fn reserve(limit: u64, growth: Usage) -> Option<u64> {
    if growth.keys > 0 || growth.bytes <= 0 {
        return None;
    }
    let usable = RESERVES
        .iter()
        .filter(|(added_max, _)| growth.bytes <= *added_max);
    usable.map(|(_, part)| limit / part).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(bytes_max: u64) -> Quota {
        Quota {
            scope: QuotaScope::Prefix("/a/".into()),
            keys_max: None,
            bytes_max: Some(bytes_max),
        }
    }

    #[test]
    fn history_is_limited_to_a_share_only_in_a_nearly_full_store() {
        let all = [quota(100), quota(300)];
        let max = |of: usize, quota, in_use| all[of].history_max(&all, StoreSpace { quota, in_use });
        assert_eq!([0, 1].map(|of| max(of, Some(2000), 1599)), [Some(1000); 2]);
        assert_eq!([0, 1].map(|of| max(of, Some(2000), 1600)), [Some(100), Some(300)]);
        assert_eq!([0, 1].map(|of| max(of, Some(800), 700)), [Some(50), Some(150)]);
        assert_eq!(max(0, Some(300), 0), Some(150), "the quotas exceed the store");
        assert_eq!(max(0, Some(300), 240), Some(25), "and the store is nearly full");
        assert_eq!(max(0, None, 0), None);
    }

    /// Catches objects that cannot be deleted after the operator has lowered the quota far below their size.
    #[test]
    fn the_reserves_follow_a_lowered_limit() {
        let usage = ScopeUsage {
            live: Usage { keys: 9, bytes: 9000 },
            history: 0,
            initial_bytes: 9000,
        };
        let admits = |keys, bytes| quota(1000).admits(usage, Usage { keys, bytes }, None).is_ok();
        assert!(admits(0, 15) && admits(0, 450));
        assert!(!admits(0, 451) && !admits(1, 15));
    }
}

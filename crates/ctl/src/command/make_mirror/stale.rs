//! Keys of a mirror that its source does not have. They were deleted while `make-mirror` did not run, or have another
//! origin, so they are deleted only on request.

use crate::go::quote;
use bytes::Bytes;
use client::pb::etcdserverpb::{DeleteRangeRequest, RangeRequest};
use client::{Client, Result, kv, outlast_outage};
use model::Rejection;
use std::collections::HashSet;

/// Keys in one read.
const PAGE: i64 = 1000;
/// Keys that are printed.
const NAMED_MAX: u64 = 20;

/// Finds the stale keys of a destination, one range after the other.
pub struct StaleKeys<'a> {
    destination: &'a Client,
    prune: bool,
    /// Keys with this prefix are the originals, because source and destination are one cluster.
    originals: Option<(u64, Bytes)>,
    found: u64,
    is_denied: bool,
}

impl<'a> StaleKeys<'a> {
    pub fn new(destination: &'a Client, prune: bool) -> StaleKeys<'a> {
        StaleKeys {
            destination,
            prune,
            originals: None,
            found: 0,
            is_denied: false,
        }
    }

    /// Leaves out the keys with `prefix` if the destination has this cluster ID.
    pub fn protect(&mut self, cluster: u64, prefix: Bytes) {
        self.originals = Some((cluster, prefix));
    }

    /// Reports or deletes the keys of a range of the destination that are not in `expected`.
    pub async fn check(&mut self, mut key: Bytes, range_end: Bytes, expected: &HashSet<Bytes>) -> Result<()> {
        while !self.is_denied {
            let request = RangeRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                limit: PAGE,
                keys_only: true,
                ..Default::default()
            };
            let page = match outlast_outage(|| self.destination.range(request.clone())).await {
                Err(error) if error.is(Rejection::PermissionDenied) && !self.prune => {
                    print_error!(
                        "Warning: the destination cannot be read ({error}), so it may keep keys that the source has \
                         deleted earlier. --rev continues a mirror without such a gap."
                    );
                    self.is_denied = true;
                    break;
                }
                page => page?,
            };
            let cluster = page.header.unwrap_or_default().cluster_id;
            for found in kv::key_values(&page.kvs)? {
                key = [&found.key[..], &[0]].concat().into();
                let is_original =
                    |(id, prefix): &(u64, Bytes)| *id == cluster && found.key.starts_with(prefix);
                if !expected.contains(&found.key) && !self.originals.as_ref().is_some_and(is_original) {
                    self.handle(found.key).await?;
                }
            }
            if !page.more {
                break;
            }
        }
        Ok(())
    }

    async fn handle(&mut self, key: Bytes) -> Result<()> {
        let name = quote(&key);
        if self.prune {
            let request = DeleteRangeRequest {
                key,
                ..Default::default()
            };
            outlast_outage(|| self.destination.delete_range(request.clone())).await?;
        }
        self.found += 1;
        match self.prune {
            _ if self.found > NAMED_MAX => {}
            true => print_error!("Deleted {name}, which the source does not have."),
            false => print_error!("Warning: the destination has {name}, and the source does not."),
        }
        Ok(())
    }

    /// Prints the number of stale keys, if there are any.
    pub fn report(self) {
        match (self.found, self.prune) {
            (0, _) => {}
            (found, true) => print_error!("Keys deleted in the destination: {found}."),
            (found, false) => print_error!("Keys only in the destination: {found}. --prune deletes them."),
        }
    }
}

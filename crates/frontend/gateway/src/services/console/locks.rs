//! Finds locks and elections. Their keys are those of Go's `concurrency` package: `NAME/LEASE`, attached to the lease.

use bytes::Bytes;
use console::Cursor;
use console::pb::{LockClaim, LockQueue, LocksResponse};
use lease::lock::Queue;
use model::{KeyRange, LeaseId};
use mvcc::{Kv, Read, View};
use std::collections::BTreeMap;
use std::time::Duration;

/// Claims per lock in the response.
const CLAIMS_MAX: usize = 100;
/// Keys of a lease that are checked. Sessions have a few, and other leases can have millions.
const LEASE_KEYS_MAX: usize = 1000;

/// A query for locks.
pub(super) struct List {
    pub prefix: Bytes,
    /// Keys that the caller may read.
    pub keys: Vec<KeyRange>,
    /// Name of the last lock of the response before.
    pub after: Option<Bytes>,
    pub limit: usize,
}

/// Keys of the claims by name of the lock, with their leases.
type Claims = BTreeMap<Bytes, Vec<(Bytes, LeaseId)>>;

impl List {
    /// Returns the locks in order of names.
    pub fn run(self, node: &node::Handle) -> mvcc::Result<LocksResponse> {
        let claims = self.find(node);
        let view = node.view();
        let mut response = LocksResponse::default();
        for (name, keys) in claims {
            if response.locks.len() == self.limit {
                let last = response.locks.last().map(|lock| lock.name.clone());
                response.cursor = Cursor {
                    revision: view.revision().0,
                    position: last.unwrap_or_default(),
                }
                .encode();
                break;
            }
            let lock = queue(&view, name, keys)?;
            if lock.count > 0 {
                response.locks.push(lock);
            }
        }
        Ok(response)
    }

    fn find(&self, node: &node::Handle) -> Claims {
        let mut claims = Claims::new();
        // The order of the leases, which depends on the time, does not matter.
        let leases = node.lessor().lock().leases(Duration::ZERO);
        for lease in leases {
            let mut checked = 0;
            // Locked for each lease separately: applying entries needs the lock too.
            node.lessor().lock().all_keys(lease, |key| {
                checked += 1;
                if let Some(name) = Queue::name_of(key, lease)
                    && self.includes(name, key)
                {
                    let claim = (Bytes::copy_from_slice(key), lease);
                    claims
                        .entry(Bytes::copy_from_slice(name))
                        .or_default()
                        .push(claim);
                }
                checked < LEASE_KEYS_MAX
            });
        }
        claims
    }

    fn includes(&self, name: &[u8], key: &[u8]) -> bool {
        !name.is_empty()
            && name.starts_with(&self.prefix)
            && self.after.as_ref().is_none_or(|after| name > &after[..])
            && self.keys.iter().any(|range| range.contains(key))
    }
}

/// Returns a lock with its claims in order of their creation.
fn queue(view: &View, name: Bytes, keys: Vec<(Bytes, LeaseId)>) -> mvcc::Result<LockQueue> {
    let mut claims = Vec::new();
    for (key, lease) in keys {
        // The key can have been deleted since, or attached to another lease.
        let kv = view.version_at(&key, 0)?.map(Kv::decode).transpose()?;
        if let Some(kv) = kv.filter(|kv| kv.lease == lease.0) {
            claims.push(LockClaim {
                key,
                lease: lease.0,
                create_revision: kv.create,
                value: kv.value,
            });
        }
    }
    claims.sort_by_key(|claim| claim.create_revision);
    let count = claims.len() as i64;
    claims.truncate(CLAIMS_MAX);
    Ok(LockQueue { name, claims, count })
}

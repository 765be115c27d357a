//! Revocations of leases that are committed, but not applied yet.
//!
//! A faster member may have confirmed such a revocation, so the leader must not renew that lease. With this list, the
//! renewals of all other leases need not wait for the state machine, which can take longer than their TTL.

use model::{Command, LeaseId, Request, RequestKind};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Revocations {
    /// Last entry that was examined.
    examined: AtomicU64,
    /// Index and lease, in the order of the log.
    unapplied: Mutex<VecDeque<(u64, LeaseId)>>,
}

impl Revocations {
    /// Examines the next committed entries.
    pub fn add(&self, entries: &[wal::Entry], applied: u64) {
        for entry in entries
            .iter()
            .filter(|entry| entry.is_normal() && !is_write(&entry.data))
        {
            if let Ok(Command {
                request: Request::LeaseRevoke(request),
                ..
            }) = Command::decode(entry.data.clone())
            {
                let mut unapplied = self.unapplied.lock();
                let done = unapplied.partition_point(|(index, _)| *index <= applied);
                unapplied.drain(..done);
                unapplied.push_back((entry.index, LeaseId(request.id)));
            }
        }
        if let Some(last) = entries.last() {
            self.examined.store(last.index, Ordering::Release);
        }
    }

    /// Returns an index that must be applied before the lessor shows all revocations of `leases` up to `committed`.
    pub fn index_to_apply(&self, leases: &[LeaseId], committed: u64) -> u64 {
        if self.examined.load(Ordering::Acquire) < committed {
            return committed;
        }
        let unapplied = self.unapplied.lock();
        let last = unapplied
            .iter()
            .rfind(|(index, lease)| *index <= committed && leases.contains(lease));
        last.map_or(0, |(index, _)| *index)
    }
}

/// Returns whether an entry begins with the field of a put, a deletion or a transaction. Those need not be decoded twice.
fn is_write(entry: &[u8]) -> bool {
    let kinds = [RequestKind::Put, RequestKind::DeleteRange, RequestKind::Txn];
    entry
        .first()
        .is_some_and(|key| kinds.iter().any(|kind| u32::from(*key >> 3) == *kind as u32))
}

//! Revocations of leases that are committed, here or on a follower with a grant, but not applied yet.
//!
//! A faster member may have confirmed such a revocation, so the leader must not renew that lease. With this list, the
//! renewals of all other leases need not wait for the state machine, which can take longer than their TTL.

use crate::engine::early_commits::is_write;
use model::{Command, LeaseId, Request};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Revocations {
    /// Last entry that was examined.
    examined: AtomicU64,
    /// Index and lease, in the order of the log.
    unapplied: Mutex<VecDeque<(u64, LeaseId)>>,
    /// Term, index and lease of those that this member has granted in its last term as leader.
    granted: Mutex<Vec<(u64, u64, LeaseId)>>,
}

impl Revocations {
    /// Examines the next committed entries.
    pub(crate) fn add(&self, entries: &[wal::Entry], applied: u64) {
        for entry in entries {
            if let Some(lease) = revoked_by(entry) {
                let mut unapplied = self.unapplied.lock();
                let done = unapplied.partition_point(|(index, _)| *index <= applied);
                unapplied.drain(..done);
                unapplied.push_back((entry.index, lease));
            }
        }
        if let Some(last) = entries.last() {
            self.examined.store(last.index, Ordering::Release);
        }
    }

    /// Examines an entry that followers may commit before this leader does.
    pub(crate) fn add_granted(&self, entry: &wal::Entry, applied: u64) {
        if let Some(lease) = revoked_by(entry) {
            let mut granted = self.granted.lock();
            let done = granted.partition_point(|(term, index, _)| (*term, *index) <= (entry.term, applied));
            granted.drain(..done);
            granted.push((entry.term, entry.index, lease));
        }
    }

    /// Returns the index of the last revocation of one of `leases` that was granted in `term` or later.
    pub(crate) fn last_granted(&self, leases: &[LeaseId], term: u64) -> Option<u64> {
        let granted = self.granted.lock();
        let mut latest_first = granted.iter().rev();
        let last = latest_first.find(|(since, _, lease)| *since >= term && leases.contains(lease));
        last.map(|(_, index, _)| *index)
    }

    /// Returns the first lease, and those after it up to one whose revocation has yet to be applied.
    pub(crate) fn before_unapplied<'a>(&self, leases: &'a [LeaseId], applied: u64) -> &'a [LeaseId] {
        let unapplied = self.unapplied.lock();
        let first = unapplied.partition_point(|(index, _)| *index <= applied);
        let is_revoked = |position: &usize| {
            unapplied
                .range(first..)
                .any(|(_, lease)| *lease == leases[*position])
        };
        &leases[..(1..leases.len()).find(is_revoked).unwrap_or(leases.len())]
    }

    /// Returns an index that must be applied before the lessor shows all revocations of `leases` up to `committed`.
    pub(crate) fn index_to_apply(&self, leases: &[LeaseId], committed: u64) -> u64 {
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

fn revoked_by(entry: &wal::Entry) -> Option<LeaseId> {
    (entry.is_normal() && !is_write(&entry.data)).then_some(())?;
    match Command::decode(entry.data.clone()).ok()?.request {
        Request::LeaseRevoke(request) => Some(LeaseId(request.id)),
        _ => None,
    }
}

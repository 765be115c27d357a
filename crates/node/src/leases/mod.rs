//! Leases: the requests of clients, the rules by which a leader renews leases without the log, their expiry, and the
//! passing of their times to the next leader.

pub(crate) mod checkpoints;
pub(crate) mod expiry;
pub(crate) mod handover;
mod renewal_batches;
mod requests;
mod revocations;

use crate::state::core::Core;
use renewal_batches::Renewals;
use revocations::Revocations;
use std::sync::atomic::AtomicBool;
use tokio::sync::Notify;

/// Grants, renewals and revocations of leases.
#[derive(Clone, Copy)]
pub struct Leases<'a> {
    node: &'a Core,
    state: &'a LeaseState,
}

impl<'a> Leases<'a> {
    pub(crate) fn new(node: &'a Core, state: &'a LeaseState) -> Self {
        Leases { node, state }
    }
}

/// What this member knows about leases besides the replicated lessor.
pub(crate) struct LeaseState {
    renewals: Renewals,
    revocations: Revocations,
    /// Set while the member has yet to accept clients.
    is_closed_to_clients: AtomicBool,
    checkpoint_wanted: Notify,
}

impl LeaseState {
    pub(crate) fn new(is_open_to_clients: bool) -> LeaseState {
        LeaseState {
            renewals: Renewals::default(),
            revocations: Revocations::default(),
            is_closed_to_clients: AtomicBool::new(!is_open_to_clients),
            checkpoint_wanted: Notify::new(),
        }
    }

    /// Requests a checkpoint of the leases: this member has taken them up, or another one has started.
    pub(crate) fn request_checkpoint(&self) {
        self.checkpoint_wanted.notify_one();
    }

    /// Examines the next committed entries for revocations.
    pub(crate) fn on_committed(&self, entries: &[wal::Entry], applied: u64) {
        self.revocations.add(entries, applied);
    }

    /// Examines an entry that followers may commit before this leader does.
    pub(crate) fn on_granted(&self, entry: &wal::Entry, applied: u64) {
        self.revocations.add_granted(entry, applied);
    }
}

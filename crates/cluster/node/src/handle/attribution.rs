//! What this member knows by itself about the authors of changes and about leases.

use super::Handle;
use attribution::Ledger;
use model::LeaseId;
use parking_lot::Mutex;

impl Handle {
    /// Returns the ledger. Hold its lock briefly, because each write needs it, and take it before the lessor's.
    #[doc(hidden)]
    pub fn ledger(&self) -> &Mutex<Ledger> {
        &self.node.ledger
    }

    /// Returns the keys that have expired with their leases since the last call, while this member was leader.
    #[doc(hidden)]
    pub fn take_expired_keys(&self) -> Vec<bytes::Bytes> {
        self.node.state.lessor.lock().take_expired_keys()
    }

    /// Returns the evidence about the history that this member has applied.
    #[doc(hidden)]
    pub fn applied_lineage(&self) -> lineage::Lineage {
        self.node.state.lineage(self.applied()).0
    }

    /// Returns the TTL of a lease without asking another member. Only a leader knows the remaining time.
    #[doc(hidden)]
    pub fn local_time_to_live(&self, id: LeaseId) -> Option<lease::TimeToLive> {
        self.read_leases(|leases| leases.time_to_live(id, self.node.clock.now()))
    }
}

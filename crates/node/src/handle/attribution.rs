//! What this member knows by itself about the authors of changes.

use super::Handle;
use crate::attribution::Ledger;
use parking_lot::Mutex;

impl Handle {
    /// Returns the ledger. Hold its lock briefly, because each write needs it, and take it before the lessor's.
    pub fn ledger(&self) -> &Mutex<Ledger> {
        &self.node.ledger
    }

    /// Returns the evidence about the history that this member has applied.
    pub fn applied_lineage(&self) -> state_machine::lineage::Lineage {
        self.node.state.lineage(self.applied()).0
    }
}

//! Queries on one state of the store.

pub(crate) mod browse;
pub(crate) mod browse_history;
mod deleted_runs;
pub(crate) mod encoded_range;
pub(crate) mod metered_view;
mod range;
pub(crate) mod reader;
mod scan_cost;
pub(crate) mod version;
pub(crate) mod view;

use crate::{Kv, Result};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Revision};
use std::ops::ControlFlow;

/// A state of the store that does not change during reads: a [`crate::View`], or a [`crate::Tx`] including its own
/// writes.
pub trait Read {
    /// Returns the newest readable revision.
    fn revision(&self) -> Revision;

    /// Returns the oldest readable revision; [`Revision::NEVER_COMPACTED`] before the first compaction.
    fn compacted(&self) -> Revision;

    /// Returns whether a recovery has skipped a revision, which then counts as compacted.
    fn is_skipped(&self, _revision: Revision) -> bool {
        false
    }

    /// Returns the newest version of `key`; `None` if it does not exist.
    fn get(&self, key: &[u8]) -> Result<Option<Kv>>;

    /// Executes a Range request as etcd does, including options and quirks. The response header has only the revision.
    ///
    /// Rejects a revision that is compacted or in the future.
    fn range(&self, request: &RangeRequest) -> Result<RangeResponse>;

    /// Calls `visit` with the newest version of every key in the range, in order, until it breaks.
    fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()>;

    /// Returns the number of keys in the range at `revision`; 0 or less means the newest.
    ///
    /// Rejects a revision that is compacted or in the future.
    fn count(&self, range: &KeyRange, revision: i64) -> Result<u64>;

    /// Rejects a revision that cannot be read. As in etcd's transactions, only an exact 0 means the newest revision;
    /// negative ones are checked like all others.
    fn check_revision(&self, revision: i64) -> Result<()> {
        if revision == 0 {
            Ok(())
        } else if revision > self.revision().0 {
            Err(model::Rejection::FutureRevision.into())
        } else if revision < self.compacted().0 || self.is_skipped(Revision(revision)) {
            Err(model::Rejection::Compacted.into())
        } else {
            Ok(())
        }
    }
}

/// Is charged for a response while it is collected.
pub trait ReadMemory: Send + Sync {
    /// Charges `bytes` more. An error ends the read.
    fn grow(&self, bytes: usize) -> Result<(), model::Rejection>;

    /// Returns whether [`ReadMemory::grow`] waits for memory, so that the read needs a thread of its own.
    #[doc(hidden)]
    fn may_block(&self) -> bool {
        false
    }
}

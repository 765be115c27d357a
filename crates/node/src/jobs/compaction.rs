//! Removes compacted history, in small steps with pauses between them.
//!
//! The thread keeps its normal priority: it writes, and would block the store's other writers while it waits for a core.

use super::job::{Job, NEVER};
use crate::space::purge::{Purge, STEPS_MAX};
use crate::state::shared::Shared;
use std::sync::Arc;
use std::time::Duration;

/// Wait after a step that could not run.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Progress of the current compaction.
pub(crate) struct Compaction {
    node: Arc<Shared>,
    /// The versions that had been written at the last step of this compaction.
    versions: Option<u64>,
}

impl Compaction {
    pub(crate) fn new(node: Arc<Shared>) -> Compaction {
        Compaction { node, versions: None }
    }
}

impl Job for Compaction {
    /// Runs one step. It grows with the versions that were written since the last one, so that compaction outpaces them.
    fn turn(&mut self, _now: Duration) -> Duration {
        let node = &self.node;
        let (versions, batch) = (node.metrics.versions_written(), node.options.compaction_batch);
        let written = self.versions.take().map_or(0, |before| versions - before) as usize;
        let records = batch.saturating_add(written.saturating_mul(2));
        let step = node.purge(records.min(batch.saturating_mul(STEPS_MAX)));
        let ended = node.clock.now();
        match step {
            Purge::Idle => return NEVER,
            Purge::Blocked => return ended + RETRY_INTERVAL,
            Purge::Advanced => self.versions = Some(versions),
            Purge::Finished => {}
        }
        match node.is_over_history_limit() {
            true => ended,
            false => ended + node.options.compaction_pause,
        }
    }
}

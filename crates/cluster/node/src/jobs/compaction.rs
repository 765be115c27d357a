//! Removes compacted history, in small steps with pauses between them.
//!
//! The thread keeps its normal priority: it writes, and would block the store's other writers while it waits for a core.

use super::job::{Job, NEVER, SOON};
use crate::error::fault;
use crate::state::shared::Shared;
use model::Revision;
use mvcc::{Progress, Read};
use std::sync::Arc;
use std::time::Duration;

/// Wait after a step that could not run.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A step grows with the writes since the last one, so that compaction outpaces them, up to this many times its size.
const STEP_GROWTH_MAX: usize = 16;

/// Progress of the current compaction.
pub(crate) struct Compaction {
    node: Arc<Shared>,
    started_at: Option<Duration>,
    /// Revision of the store at the last step of this compaction.
    revision: Option<Revision>,
}

impl Compaction {
    pub fn new(node: Arc<Shared>) -> Compaction {
        Compaction {
            node,
            started_at: None,
            revision: None,
        }
    }
}

impl Job for Compaction {
    /// Runs one step.
    fn turn(&mut self, now: Duration) -> Duration {
        let node = &self.node;
        if node.store.held.is_full() {
            return now + RETRY_INTERVAL;
        }
        // etcd always computes this hash, and returns it as HashKV of the compacted revision.
        let needs_hash = node.options.compaction_hash || node.options.peers.has_etcd_members();
        node.state.store.set_compaction_hash(needs_hash);
        let (revision, batch) = (node.state.store.view().revision(), node.options.compaction_batch);
        let written = self
            .revision
            .take()
            .map_or(0, |before| revision.0.abs_diff(before.0) as usize);
        let records = batch.saturating_add(written.saturating_mul(2));
        let step = node
            .state
            .store
            .compaction_step(records.min(batch.saturating_mul(STEP_GROWTH_MAX)));
        let ended = node.clock.now();
        match step {
            Ok(Progress::Idle) => return NEVER,
            Ok(Progress::More { .. }) => {
                self.started_at.get_or_insert(now);
                self.revision = Some(revision);
                let took = ended.saturating_sub(now);
                node.metrics.compaction_pause.observe(took.as_secs_f64() * 1e3);
            }
            Ok(Progress::Finished(finished)) => {
                let took = ended.saturating_sub(self.started_at.take().unwrap_or(now));
                node.metrics.compaction_total.observe(took.as_secs_f64() * 1e3);
                node.metrics.compacted_keys.inc_by(finished.removed);
                node.metrics
                    .compaction_last
                    .set(node.clock.time_of_day().as_secs() as i64);
                let sizes = node.state.store.sizes();
                // Text and field names are etcd's, because its users' tools search for them.
                tracing::info!(
                    "compact-revision" = finished.revision.0,
                    took = ?took,
                    "number-of-keys-compacted" = finished.removed,
                    hash = finished.hash.map_or(0, |hash| hash.hash),
                    "current-db-size-bytes" = sizes.allocated,
                    "current-db-size-in-use-bytes" = sizes.in_use,
                    "finished scheduled compaction"
                );
            }
            Err(mvcc::Error::Rejected(_)) => return ended + RETRY_INTERVAL,
            Err(error) => node.fail(fault("compaction")(error)),
        }
        node.wakeups.upkeep.wake_by(ended + SOON);
        ended + node.options.compaction_pause
    }
}

//! Fills the row cache, frees the space of compacted history, and lets the engine tidy its files.

use super::job::{Job, SOON};
use crate::error::fault;
use crate::state::shared::Shared;
use mvcc::PurgeProgress;
use std::sync::Arc;
use std::time::Duration;

const ENGINE_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Less obsolete data waits for the next regular flush, because each flush creates files.
const FLUSH_OBSOLETE_BYTES: u64 = 16 << 20;

/// Schedule of the engine's housekeeping.
pub(crate) struct Upkeep {
    node: Arc<Shared>,
    engine_due: Duration,
    /// After an error, wake-ups wait until this time too.
    retry_at: Duration,
}

impl Upkeep {
    pub(crate) fn new(node: Arc<Shared>) -> Upkeep {
        Upkeep {
            node,
            engine_due: Duration::ZERO,
            retry_at: Duration::ZERO,
        }
    }

    /// Returns the time of the next step.
    fn step(&mut self, now: Duration) -> mvcc::Result<Duration> {
        let node = &self.node;
        if now >= self.engine_due {
            self.engine_due = now + ENGINE_INTERVAL;
            node.store.backend().maintain()?;
        }
        let is_postponed = node.store.held.is_full();
        if !is_postponed && node.state.store.cache_step()? {
            return Ok(now);
        }
        let soon = node.clock.now() + SOON;
        Ok(match node.state.store.purge_step()? {
            PurgeProgress::More => now,
            // The flush job would skip this on an idle member: the steps of a compaction apply no entry.
            PurgeProgress::NeedsFlush { obsolete_bytes } if obsolete_bytes >= FLUSH_OBSOLETE_BYTES => {
                if let Err(error) = node.store.flush(node.applied_index.get()) {
                    node.fail(fault("failed to flush the store")(error));
                }
                soon
            }
            PurgeProgress::Idle | PurgeProgress::NeedsFlush { .. } if !is_postponed => self.engine_due,
            // Neither readers nor the engine report that they have finished.
            _ => soon,
        })
    }
}

impl Job for Upkeep {
    fn turn(&mut self, now: Duration) -> Duration {
        if now < self.retry_at {
            return self.retry_at;
        }
        self.step(now).unwrap_or_else(|error| {
            // No request depends on this work. The engine records damage, and rejects writes after a failed one.
            tracing::warn!(%error, "failed to load the row cache or to free space; will retry");
            self.retry_at = self.node.clock.now() + RETRY_INTERVAL;
            self.retry_at
        })
    }
}

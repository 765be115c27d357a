//! Fills the row cache, frees the space of compacted history, and lets the engine tidy its files.

use super::job::Job;
use crate::state::shared::Shared;
use mvcc::PurgeProgress;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks for work.
const INTERVAL: Duration = Duration::from_millis(250);
const ENGINE_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Less obsolete data waits for the next regular flush, because each flush creates files.
const FLUSH_OBSOLETE_BYTES: u64 = 16 << 20;

/// Schedule of the engine's housekeeping.
pub(crate) struct Upkeep {
    node: Arc<Shared>,
    engine_due: Duration,
}

impl Upkeep {
    pub fn new(node: Arc<Shared>) -> Upkeep {
        Upkeep {
            node,
            engine_due: Duration::ZERO,
        }
    }

    /// Returns whether there is more work at once.
    fn step(&mut self, now: Duration) -> mvcc::Result<bool> {
        let node = &self.node;
        if now >= self.engine_due {
            self.engine_due = now + ENGINE_INTERVAL;
            node.store.backend().maintain()?;
        }
        if !node.store.held.is_full() && node.state.store.cache_step()? {
            return Ok(true);
        }
        let progress = node.state.store.purge_step()?;
        // The flush job would skip this on an idle member: the steps of a compaction apply no entry.
        if let PurgeProgress::NeedsFlush { obsolete_bytes } = progress
            && obsolete_bytes >= FLUSH_OBSOLETE_BYTES
            && let Err(error) = node.store.flush(node.applied_index.get())
        {
            node.fail(format!("failed to flush the store: {error}"));
        }
        Ok(progress == PurgeProgress::More)
    }
}

impl Job for Upkeep {
    fn turn(&mut self, now: Duration) -> Duration {
        let pause = match self.step(now) {
            Ok(true) => Duration::ZERO,
            Ok(false) => INTERVAL,
            // No request depends on this work. The engine records damage, and rejects writes after a failed one.
            Err(error) => {
                tracing::warn!(%error, "failed to load the row cache or to free space; will retry");
                RETRY_INTERVAL
            }
        };
        self.node.clock.now() + pause
    }
}

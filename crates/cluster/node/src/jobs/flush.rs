//! Flushes the store periodically, so that the log can be truncated. Also removes replaced stores and expired tokens.

use super::job::Job;
use crate::state::shared::Shared;
use std::sync::Arc;
use std::time::Duration;

/// Maximum interval of checks.
const INTERVAL: Duration = Duration::from_millis(500);
/// Minimum interval between flushes. Each one creates files, and with a small `--snapshot-count` every few entries
/// would request one.
const FLUSH_INTERVAL_MIN: Duration = Duration::from_millis(200);

/// Time of the last flush, and whether another one is requested.
pub(crate) struct Flush {
    node: Arc<Shared>,
    flushed_at: Duration,
    requested: bool,
}

impl Flush {
    pub fn new(node: Arc<Shared>) -> Flush {
        Flush {
            flushed_at: node.clock.now(),
            requested: false,
            node,
        }
    }
}

impl Job for Flush {
    /// Flushes if requested or if the last flush is too old.
    fn turn(&mut self, now: Duration) -> Duration {
        let node = &self.node;
        node.store.remove_replaced(now);
        node.options.tokens.remove_expired(now);
        self.requested |= node.wakeups.flush.take_request();
        if node.applied_index.get().0 > node.store.durable_index() {
            match node.store.update_durable() {
                Ok(true) => self.flushed_at = now,
                Ok(false) => {}
                Err(error) => node.fail(format!(
                    "failed to read the applied index of the last flush: {error}"
                )),
            }
        }
        let age = match self.requested {
            true => FLUSH_INTERVAL_MIN,
            false => node.options.flush_age,
        };
        let due = self.flushed_at.saturating_add(age);
        if now < due {
            return due.min(now + INTERVAL);
        }
        let applied = node.applied_index.get();
        if applied.0 > node.store.durable_index()
            && let Err(error) = node.store.flush(applied)
        {
            node.fail(format!("failed to flush the store: {error}"));
        }
        self.flushed_at = node.clock.now();
        self.requested = false;
        self.flushed_at + INTERVAL.min(node.options.flush_age)
    }
}

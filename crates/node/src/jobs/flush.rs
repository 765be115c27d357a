//! Flushes the store periodically, so that the log can be truncated. Also removes replaced stores and expired tokens.
//!
//! Because a flush creates several files, it happens after a minute only if 4 MiB has been written, and otherwise after ten
//! minutes.

use super::job::{Job, NEVER};
use crate::error::fault;
use crate::state::shared::Shared;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks while there can be tokens, or while a replaced store waits for its removal.
const INTERVAL: Duration = Duration::from_millis(500);
/// From this size of the unflushed entries on, they wait only for a tenth of the age in the options. Each flush creates and
/// syncs several files, which is most of what a quiet member would write.
const BUSY_BYTES: u64 = 4 << 20;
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
    pub(crate) fn new(node: Arc<Shared>) -> Flush {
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
        let has_replaced = node.store.remove_replaced(now);
        node.resources.tokens.remove_expired(now);
        if let Some(evicted) = node.resources.tokens.take_evictions() {
            tracing::warn!(
                user = ?evicted.user,
                evicted = evicted.tokens,
                reused = evicted.reused,
                "too many auth tokens; evicted those of the users that have most. Clients should log in once and keep their token"
            );
        }
        let next_check = match has_replaced || node.state.auth().is_enabled() {
            true => now + INTERVAL,
            false => NEVER,
        };
        self.requested |= node.wakeups.flush.take_request();
        if node.applied_index.get().0 > node.store.durable_index() {
            match node.store.update_durable() {
                Ok(true) => {
                    self.flushed_at = now;
                    node.wakeups.upkeep.wake();
                }
                Ok(false) => {}
                Err(error) => node.fail(fault("failed to read the applied index of the last flush")(error)),
            }
        }
        let age = match self.requested {
            true => FLUSH_INTERVAL_MIN,
            false if node.store.unflushed() >= BUSY_BYTES => node.options.flush_age / 10,
            false => node.options.flush_age,
        };
        let due = self.flushed_at.saturating_add(age);
        if now < due {
            return due.min(next_check);
        }
        let applied = node.applied_index.get();
        if applied.0 > node.store.durable_index()
            && let Err(error) = node.store.flush(applied)
        {
            node.fail(fault("failed to flush the store")(error));
        }
        self.flushed_at = node.clock.now();
        self.requested = false;
        node.wakeups.upkeep.wake();
        next_check.min(self.flushed_at.saturating_add(node.options.flush_age))
    }
}

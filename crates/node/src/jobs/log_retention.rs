//! Sizes the log that stays on disk for followers that return.

use super::job::{Job, NEVER};
use crate::space::log_retention::{self, DEFAULT_CATCH_UP_ENTRIES, Usage};
use crate::state::shared::Shared;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks. Other writers need longer than this to fill the space that the limit leaves free.
const INTERVAL: Duration = Duration::from_secs(1);

/// Has a thread of its own, because work on the store must not delay it while the disk fills up.
pub(crate) struct LogRetention {
    node: Arc<Shared>,
    peak_bytes: u64,
}

impl LogRetention {
    pub(crate) fn new(node: Arc<Shared>) -> LogRetention {
        LogRetention { node, peak_bytes: 0 }
    }
}

impl Job for LogRetention {
    fn turn(&mut self, now: Duration) -> Duration {
        let node = &self.node;
        let (Some(measure), Some(log)) = (&node.resources.log_disk, node.log_reader.get()) else {
            return NEVER;
        };
        let entries = node.options.raft.log_retain_entries;
        let may_serve_followers = node.state.cluster().members().count() > 1 && !node.is_learner();
        let limit = (may_serve_followers && entries >= DEFAULT_CATCH_UP_ENTRIES).then(|| {
            let store_bytes = node.state.store.sizes().in_use;
            self.peak_bytes = log_retention::peak_bytes(self.peak_bytes, store_bytes);
            let usage = Usage {
                store_bytes,
                peak_bytes: self.peak_bytes,
                quota_bytes: node.quota.bytes(),
                retained_bytes: log.retained_bytes(),
            };
            log_retention::limit(entries, usage, measure())
        });
        log.set_retention(limit);
        now + INTERVAL
    }
}

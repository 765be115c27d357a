//! Removes compacted history in steps. A job sets their usual pace (`jobs/compaction.rs`).
//!
//! If writes outrun that job, the applier takes steps too. That slows the writes down, so that `compact-when-full` needn't
//! refuse them.

use super::CompactionBug;
use crate::error::fault;
use crate::jobs::job::SOON;
use crate::state::shared::Shared;
use mvcc::Progress;
use std::sync::atomic::Ordering;
use support::seeded_bugs::seeded_bug;

/// Most steps of the usual size that are taken without a pause.
pub(crate) const STEPS_MAX: usize = 16;

/// The result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purge {
    Idle,
    /// The store can't be written now.
    Blocked,
    Advanced,
    Finished,
}

impl Shared {
    /// Processes up to this many changes of the compacted history.
    pub(crate) fn purge(&self, records: usize) -> Purge {
        if self.store.held.is_full() {
            return Purge::Blocked;
        }
        let (store, mut began) = (&self.state.store, self.purge_began.lock());
        // etcd always computes this hash, and returns it as HashKV of the compacted revision.
        store.set_compaction_hash(
            self.options.mvcc.compaction_hash || self.resources.peers.has_etcd_members(),
        );
        let now = self.clock.now();
        let step = store.compaction_step(records);
        if !matches!(step, Ok(Progress::Idle)) {
            self.wakeups.upkeep.wake_by(self.clock.now() + SOON);
        }
        match step {
            Ok(Progress::Idle) => Purge::Idle,
            Ok(Progress::More { .. }) => {
                began.get_or_insert(now);
                let took = self.clock.now().saturating_sub(now);
                self.metrics.compaction_pause.observe(took.as_secs_f64() * 1e3);
                Purge::Advanced
            }
            Ok(Progress::Finished(finished)) => {
                let took = self.clock.now().saturating_sub(began.take().unwrap_or(now));
                self.metrics.compaction_total.observe(took.as_secs_f64() * 1e3);
                self.metrics.compacted_keys.inc_by(finished.removed);
                self.metrics
                    .compaction_last
                    .set(self.clock.time_of_day().as_secs() as i64);
                let sizes = store.sizes();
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
                Purge::Finished
            }
            Err(mvcc::Error::Rejected(_)) => Purge::Blocked,
            Err(error) => {
                self.fail(fault("compaction")(error));
                Purge::Blocked
            }
        }
    }

    /// Returns whether the store has outgrown the limit of `compact-when-full`.
    pub(crate) fn is_over_history_limit(&self) -> bool {
        self.state.store.sizes().in_use > self.history.size_max.load(Ordering::Relaxed)
    }

    /// Lets the applier remove compacted history, while the store is larger than even the keys of a recent deletion could make it.
    #[seeded_bug(CompactionBug::WritesOutrunCompaction, return)]
    pub(crate) fn purge_before_next_write(&self) {
        let size_max = self.history.extended_size_max.load(Ordering::Relaxed);
        for _ in 0..STEPS_MAX {
            let is_behind =
                self.state.store.sizes().in_use > size_max && self.state.store.compaction_pending();
            if !is_behind || self.purge(self.options.compaction_batch) != Purge::Advanced {
                return;
            }
        }
    }
}

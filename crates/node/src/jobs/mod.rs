//! Background jobs. Each is a [`Job`], which threads run in production and the simulator runs in tests.
//!
//! A job has a single `turn(now)` function, which never waits. Jobs aren't async tasks, because most of them use the store
//! and would block a runtime thread.
//!
//! A job sleeps until an event wakes it. The lease, watch, compaction and flush jobs also run every five seconds in case a
//! wake-up is lost. The simulator runs without that timer, so that it notices lost wake-ups. Some of a member's work still
//! needs a timer, because no event announces it:
//!
//! | Work | Interval | Reason |
//! | --- | --- | --- |
//! | Checking for corruption | 1 s | Storage engines record corruption, but have no callback for it |
//! | Storage engine housekeeping | 5 s | The engine measures its own usage over that period |
//! | Sharing and saving simple tokens | 1 s, with authentication | Other members must learn that a token is in use before it expires there |
//! | Expiring simple tokens | 500 ms, with authentication | A token's TTL starts at the next check |
//! | Watching for diverged peers | 400 ms | The record of outages needs observations less than a second apart |
//! | Keep-alives to peers | 1 s, for all streams together | A peer closes a stream that has been silent for 5 s |
//! | The console's timeline | 1 s | It samples the member's state |

mod compact_when_full;
mod compaction;
pub(crate) mod defragment;
mod flush;
pub(crate) mod job;
mod log_retention;
mod no_space_alarm;
mod quota_usage;
mod space_warning;
mod upkeep;
mod watch;

use crate::leases::expiry::LeaseExpiry;
use crate::maintenance::integrity::monitor::Monitor;
use crate::maintenance::integrity::snapshots::SnapshotSender;
use crate::maintenance::integrity::verification::Verification;
use crate::state::inner::NodeInner;
use crate::state::shared::Shared;
use job::{Job, NEVER, Wakeup};
use std::sync::Arc;
use std::time::Duration;

/// Longest pause of a job whose lost wake-up clients would notice. The simulator runs without it, so that it finds one.
const FALLBACK: Duration = Duration::from_secs(5);

/// A job and its schedule.
pub(crate) struct ScheduledJob {
    /// Name of the job's thread.
    pub(crate) name: &'static str,
    wakeup: Arc<Wakeup>,
    next_turn: Duration,
    pause_max: Duration,
    job: Box<dyn Job>,
}

impl ScheduledJob {
    fn new(name: &'static str, wakeup: &Arc<Wakeup>, job: impl Job + 'static) -> ScheduledJob {
        ScheduledJob {
            name,
            wakeup: wakeup.clone(),
            next_turn: Duration::ZERO,
            pause_max: NEVER,
            job: Box::new(job),
        }
    }

    fn with_fallback(self) -> ScheduledJob {
        ScheduledJob {
            pause_max: FALLBACK,
            ..self
        }
    }

    /// Runs one turn if it is due or the job was woken.
    pub(crate) fn run_if_due(&mut self, now: Duration) {
        if self.wakeup.begins_turn(now, self.next_turn) {
            self.next_turn = self.job.turn(now);
        }
    }

    /// Runs the job on this thread until the node stops.
    pub(crate) fn run(mut self, node: &Shared) {
        while !node.is_stopping() {
            self.run_if_due(node.clock.now());
            let now = node.clock.now();
            self.next_turn = self.next_turn.min(now.saturating_add(self.pause_max));
            // A stop wakes all jobs, and the turn may have taken that wake-up.
            if !node.is_stopping() {
                self.wakeup.wait(now, self.next_turn);
            }
        }
    }
}

/// Returns all jobs of a node.
pub(crate) fn all(node: &Arc<NodeInner>) -> Vec<ScheduledJob> {
    let wakeups = &node.wakeups;
    let shared = &node.shared;
    let integrity = node.parts.maintenance.integrity();
    let monitor = Monitor::new(node.core.clone(), integrity.clone());
    let leases = LeaseExpiry::new(node.core.clone(), node.parts.leases.clone());
    let compaction = compaction::Compaction::new(shared.clone());
    let verification = Verification::new(shared.clone(), integrity.clone(), !node.single_threaded);
    let retention = log_retention::LogRetention::new(shared.clone());
    let when_full = compact_when_full::CompactWhenFull::new(node.clone());
    let mut jobs = vec![
        ScheduledJob::new("leases", &wakeups.leases, leases).with_fallback(),
        ScheduledJob::new("watch", &wakeups.watch, watch::WatchCatchUp::new(shared.clone())).with_fallback(),
        ScheduledJob::new("compaction", &wakeups.compaction, compaction).with_fallback(),
        ScheduledJob::new("flush", &wakeups.flush, flush::Flush::new(shared.clone())).with_fallback(),
        ScheduledJob::new("upkeep", &wakeups.upkeep, upkeep::Upkeep::new(shared.clone())),
        ScheduledJob::new("integrity", &wakeups.integrity, monitor),
        ScheduledJob::new("verification", &wakeups.verification, verification),
        ScheduledJob::new("snapshots", &wakeups.snapshots, SnapshotSender(integrity.clone())),
        ScheduledJob::new("log-retention", &wakeups.log_retention, retention),
        ScheduledJob::new("history-limit", &wakeups.compact_when_full, when_full),
    ];
    if node.options.may_have_quota() || node.options.space.alarm_clear_delay.is_some() {
        let job = no_space_alarm::NoSpaceAlarm::new(node.clone());
        jobs.push(ScheduledJob::new("no-space-alarm", &wakeups.no_space, job));
    }
    if node.options.may_have_quota()
        && let Some(percent) = node.options.space.warning_percent
    {
        let job = space_warning::SpaceWarning::new(shared.clone(), percent);
        jobs.push(ScheduledJob::new("space-warning", &wakeups.space_warning, job));
    }
    if !node.options.space.quotas.is_empty() {
        let job = quota_usage::QuotaMeasurement::new(shared.clone());
        jobs.push(ScheduledJob::new("quota-usage", &wakeups.quota_usage, job));
    }
    if let Some(threshold) = node.options.defrag_threshold {
        let job = defragment::DefragmentAtStart::new(shared.clone(), threshold);
        jobs.push(ScheduledJob::new("defragment", &wakeups.defragment, job));
    }
    jobs
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;

    struct Recorder(Arc<Mutex<Vec<u64>>>);

    impl Job for Recorder {
        fn turn(&mut self, now: Duration) -> Duration {
            self.0.lock().push(now.as_secs());
            now + Duration::from_secs(10)
        }
    }

    #[test]
    fn a_turn_runs_when_due_and_after_a_wakeup() {
        let (turns, wakeup) = (Arc::default(), Arc::<Wakeup>::default());
        let mut job = ScheduledJob::new("test", &wakeup, Recorder(Arc::clone(&turns)));
        for now in 1..=25 {
            if now == 5 {
                Wakeup::wake(&wakeup);
            }
            job.run_if_due(Duration::from_secs(now));
        }
        assert_eq!(*turns.lock(), [1, 5, 15, 25]);
    }

    #[test]
    fn wakeups_that_can_wait_share_a_turn() {
        let (turns, wakeup) = (Arc::default(), Arc::<Wakeup>::default());
        let mut job = ScheduledJob::new("test", &wakeup, Recorder(Arc::clone(&turns)));
        for now in 1..=30 {
            if [2, 3, 4, 14].contains(&now) {
                wakeup.wake_by(Duration::from_secs(now + 3));
            }
            job.run_if_due(Duration::from_secs(now));
        }
        assert_eq!(*turns.lock(), [1, 5, 15, 25]);
    }

    #[test]
    fn a_request_is_reported_once() {
        let wakeup = Wakeup::default();
        wakeup.wake();
        assert!(!wakeup.take_request());
        wakeup.request();
        assert!(wakeup.take_request());
        assert!(!wakeup.take_request());
    }
}

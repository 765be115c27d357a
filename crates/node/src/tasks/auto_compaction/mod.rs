//! Automatic compaction. Every member keeps the ages of its revisions, and the leader compacts by them.
//!
//! The leader compacts once an hour, or once per retention period if that is shorter. Each member remembers the age of its
//! history across restarts, and counts only the time for which it was running, so a wrong clock can't make it compact
//! early.

mod ages;
mod file;

use crate::AutoCompaction;
use crate::space::CompactionBug;
use crate::state::inner::NodeInner;
use ages::Ages;
use file::AgesFile;
use model::pb::etcdserverpb::CompactionRequest;
use model::{Rejection, Request, Revision};
use mvcc::Read;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Interval between compactions in revision mode.
const REVISIONS_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Maximum interval between compactions in periodic mode.
const PERIOD_INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);
/// Revisions recorded per interval.
const MARKS_PER_INTERVAL: u32 = 10;
/// Limits the size of the file if the retention is long.
const MARKS_MAX: u32 = 1000;
/// Bounds of the pause between two turns. Within them, it doubles after a start, so that even a short run counts.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

#[seeded_bug(CompactionBug::AgesByWallClock, node.clock.now() => node.clock.time_of_day())]
pub(crate) async fn run(node: Arc<NodeInner>) {
    let Some(mut schedule) = Schedule::new(node.options.auto_compaction) else {
        return;
    };
    let read_clock = || node.clock.now();
    let started = read_clock();
    let mut before = started;
    // Only a member that has caught up can prove that it continues the history of the file.
    tokio::select! {
        biased;
        () = node.notifiers.ready.wait() => {}
        () = node.stopping() => return,
    }
    let mut file = AgesFile::new(node.clone());
    schedule.ages = file.load().await;
    loop {
        tokio::select! {
            biased;
            () = tokio::time::sleep(schedule.pause(before.saturating_sub(started))) => {}
            () = node.stopping() => return,
        }
        // The clock is read last, so that no revision is newer than its mark.
        let (current, compacted) = {
            let view = node.state.store.view();
            (view.revision(), view.compacted())
        };
        let now = read_clock();
        schedule.record(now.saturating_sub(before), current, compacted);
        before = now;
        file.save(&schedule.ages).await;
        // A promoted replica leads etcd only in passing, and its settings need not be the cluster's.
        let decides = node.leadership.leading_term().is_some() && !node.engine.defers_elections();
        if let Some(target) = schedule.target(current, compacted).filter(|_| decides)
            && compact(&node, target).await
        {
            schedule.wait = schedule.interval;
        }
    }
}

/// Returns whether the revision is compacted.
async fn compact(node: &NodeInner, target: Revision) -> bool {
    let Ok(voter) = node.as_voter() else { return false };
    let request = Request::Compaction(CompactionRequest {
        revision: target.0,
        physical: false,
    });
    match voter.propose(request).await {
        Ok(_) => tracing::info!(revision = target.0, "finished auto compaction"),
        // A client or another leader has compacted this revision already.
        Err(crate::Error::Rejected(Rejection::Compacted)) => {}
        Err(error) => {
            tracing::warn!(revision = target.0, %error, "auto compaction failed; will retry");
            return false;
        }
    }
    true
}

/// Decides when to compact, and which revision.
struct Schedule {
    /// Age that the history must have reached.
    period: Duration,
    /// Revisions to keep, in revision mode.
    keep: Option<i64>,
    /// Time between two compactions by this process.
    interval: Duration,
    /// What is left of that time.
    wait: Duration,
    ages: Ages,
}

impl Schedule {
    fn new(mode: AutoCompaction) -> Option<Schedule> {
        let (period, keep) = match mode {
            AutoCompaction::Off => return None,
            AutoCompaction::Periodic(period) => (period, None),
            AutoCompaction::Revisions(keep) => (REVISIONS_INTERVAL, Some(keep)),
        };
        Some(Schedule {
            period,
            keep,
            interval: period.min(PERIOD_INTERVAL_MAX),
            wait: Duration::ZERO,
            ages: Ages::default(),
        })
    }

    /// Returns the time until the next turn of a process that has run for `uptime`.
    fn pause(&self, uptime: Duration) -> Duration {
        let step = (self.interval / MARKS_PER_INTERVAL).max(Duration::from_millis(1));
        uptime.clamp(PAUSE.0, PAUSE.1).min(step)
    }

    /// Records the state of the store, `passed` after the last call.
    fn record(&mut self, passed: Duration, current: Revision, compacted: Revision) {
        self.wait = self.wait.saturating_sub(passed);
        let spacing = (self.interval / MARKS_PER_INTERVAL).max(self.period / MARKS_MAX);
        self.ages.grow(passed);
        self.ages.mark(current, spacing);
        self.ages.forget(compacted, self.period);
    }

    /// Returns the revision to compact now, if any.
    fn target(&self, current: Revision, compacted: Revision) -> Option<Revision> {
        let old = self.ages.newest_older_than(self.period)?;
        let target = self
            .keep
            .map_or(old, |keep| Revision(current.0.saturating_sub(keep)));
        (self.wait.is_zero() && target.0 > compacted.0.max(0)).then_some(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes one revision in each second, and restarts after each `run` seconds. Returns the time and the revision of each
    /// compaction.
    fn compactions(mode: AutoCompaction, run: i64, end: i64) -> Vec<(i64, i64)> {
        let (mut saved, mut compacted, mut found) = (Ages::default(), Revision(-1), Vec::new());
        for started in (0..end).step_by(run as usize) {
            let mut schedule = Schedule::new(mode).unwrap();
            schedule.ages = saved;
            let mut now = started;
            loop {
                let pause = schedule.pause(Duration::from_secs((now - started) as u64));
                now += pause.as_secs() as i64;
                if now > started + run {
                    break;
                }
                schedule.record(pause, Revision(now), compacted);
                if let Some(target) = schedule.target(Revision(now), compacted) {
                    (compacted, schedule.wait) = (target, schedule.interval);
                    found.push((now, target.0));
                }
            }
            saved = schedule.ages;
        }
        found
    }

    fn periodic(seconds: u64) -> AutoCompaction {
        AutoCompaction::Periodic(Duration::from_secs(seconds))
    }

    #[test]
    fn periodic_compaction_keeps_a_period() {
        let expected = [(11, 1), (21, 11), (31, 21), (41, 31)];
        assert_eq!(compactions(periodic(10), 45, 45), expected);
    }

    #[test]
    fn long_periods_are_compacted_every_hour() {
        let found = compactions(periodic(7200), 15_000, 15_000);
        assert_eq!(found, [(7204, 1), (10_804, 3604), (14_404, 7204)]);
    }

    #[test]
    fn restarts_delay_a_compaction_but_do_not_prevent_it() {
        for run in [5, 100, 3000] {
            let found = compactions(periodic(3600), run, 12_000);
            assert!(found[0].0 < 7200, "{found:?}");
            assert!(found.iter().all(|(now, target)| now - target >= 3600));
        }
        let found = compactions(AutoCompaction::Revisions(100), 64, 384);
        assert_eq!(found, [(318, 218)]);
    }

    #[test]
    fn revision_mode_compacts_every_five_minutes() {
        let found = compactions(AutoCompaction::Revisions(100), 700, 700);
        assert_eq!(found, [(302, 202), (602, 502)]);
        assert_eq!(compactions(AutoCompaction::Revisions(1000), 700, 700), []);
    }
}

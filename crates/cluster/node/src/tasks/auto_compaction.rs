//! Automatic compaction, on the leader.

use crate::AutoCompaction;
use crate::state::inner::NodeInner;
use model::pb::etcdserverpb::CompactionRequest;
use model::{Rejection, Request, Revision};
use mvcc::Read;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Interval between compactions in revision mode.
const REVISIONS_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Maximum interval between compactions in periodic mode.
const PERIOD_INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);
/// Revisions recorded per interval in periodic mode.
const SAMPLES_PER_INTERVAL: u32 = 10;

pub(crate) async fn run(node: Arc<NodeInner>) {
    let mut schedule = match node.options.auto_compaction {
        AutoCompaction::Off => return,
        AutoCompaction::Periodic(period) => Schedule::Periodic(Periodic::new(period)),
        AutoCompaction::Revisions(keep) => Schedule::Revisions {
            keep,
            last: Revision(0),
        },
    };
    loop {
        tokio::select! {
            biased;
            () = tokio::time::sleep(schedule.interval()) => {}
            () = node.stopping() => return,
        }
        let current = node.state.store.view().revision();
        // A promoted replica leads etcd only in passing, and its settings need not be the cluster's.
        let decides = node.leadership.leading_term().is_some() && !node.engine.defers_elections();
        let Some(target) = schedule.next_target(current, decides) else {
            continue;
        };
        let Ok(voter) = node.as_voter() else { continue };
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
                schedule.failed();
            }
        }
    }
}

enum Schedule {
    Periodic(Periodic),
    Revisions { keep: i64, last: Revision },
}

impl Schedule {
    fn interval(&self) -> Duration {
        match self {
            Schedule::Periodic(periodic) => periodic.sample_interval,
            Schedule::Revisions { .. } => REVISIONS_INTERVAL,
        }
    }

    /// Returns the revision to compact now, if any. Call once per interval.
    fn next_target(&mut self, current: Revision, leads: bool) -> Option<Revision> {
        match self {
            Schedule::Periodic(periodic) => periodic.next_target(current, leads),
            Schedule::Revisions { keep, last } => {
                let target = Revision(current.0.saturating_sub(*keep));
                if !leads || target.0 <= 0 || target == *last {
                    return None;
                }
                *last = target;
                Some(target)
            }
        }
    }

    /// Records that the last compaction failed, so that the next call retries it.
    fn failed(&mut self) {
        match self {
            Schedule::Periodic(periodic) => periodic.samples_until_due = 1,
            Schedule::Revisions { last, .. } => *last = Revision(0),
        }
    }
}

/// Records the current revision at fixed intervals, and compacts to the one recorded a period ago.
struct Periodic {
    sample_interval: Duration,
    /// Revisions recorded in a whole period.
    samples_per_period: usize,
    samples_per_interval: usize,
    samples_until_due: usize,
    samples: VecDeque<Revision>,
    compacted: Revision,
}

impl Periodic {
    fn new(period: Duration) -> Periodic {
        let interval = period.min(PERIOD_INTERVAL_MAX);
        let sample_interval = (interval / SAMPLES_PER_INTERVAL).max(Duration::from_millis(1));
        let samples_per_period = (period.as_nanos() / sample_interval.as_nanos()).max(1) as usize;
        Periodic {
            sample_interval,
            samples_per_period,
            samples_per_interval: SAMPLES_PER_INTERVAL as usize,
            samples_until_due: samples_per_period,
            samples: VecDeque::new(),
            compacted: Revision(0),
        }
    }

    fn next_target(&mut self, current: Revision, leads: bool) -> Option<Revision> {
        self.samples.push_back(current);
        while self.samples.len() > self.samples_per_period {
            self.samples.pop_front();
        }
        self.samples_until_due = self.samples_until_due.saturating_sub(1);
        if self.samples_until_due > 0 || !leads {
            return None;
        }
        self.samples_until_due = self.samples_per_interval;
        let target = *self.samples.front()?;
        if target == self.compacted {
            return None;
        }
        self.compacted = target;
        Some(target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periodic_compaction_keeps_a_period() {
        let mut periodic = Periodic::new(Duration::from_secs(10));
        assert_eq!(periodic.sample_interval, Duration::from_secs(1));
        let compacted: Vec<_> = (1..=40)
            .filter_map(|now| Some((now, periodic.next_target(Revision(now), true)?.0)))
            .collect();
        assert_eq!(compacted, [(10, 1), (20, 11), (30, 21), (40, 31)]);
    }

    #[test]
    fn long_periods_are_compacted_every_hour() {
        let mut periodic = Periodic::new(Duration::from_secs(2 * 3600));
        let compacted: Vec<_> = (1..=40)
            .filter_map(|now| Some((now, periodic.next_target(Revision(now), true)?.0)))
            .collect();
        assert_eq!(compacted, [(20, 1), (30, 11), (40, 21)]);
    }

    #[test]
    fn only_the_leader_compacts() {
        let mut schedule = Schedule::Revisions {
            keep: 100,
            last: Revision(0),
        };
        assert_eq!(schedule.next_target(Revision(150), false), None);
        assert_eq!(schedule.next_target(Revision(150), true), Some(Revision(50)));
        assert_eq!(schedule.next_target(Revision(150), true), None, "nothing new");
        assert_eq!(schedule.next_target(Revision(90), true), None);
    }
}

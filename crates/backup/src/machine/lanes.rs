//! The running operations, their time limits, and the pauses after their failures.

use super::operation::{Action, Lane, Operation};
use crate::bugs::UploadBug;
use crate::{Notice, Options};
use std::time::Duration;
use support::Backoff;
use support::seeded_bugs::seeded_bug;

/// Longest pause after failed requests.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Largest factor between the first pause of a lane and a later one.
const GROWTH_MAX: u32 = 1024;
/// First pause after a failed deletion. It grows, because a bucket with Object Lock refuses for a long time.
const CLEANUP_RETRY: Duration = Duration::from_secs(60);
/// Time between two attempts to upload a base snapshot.
pub(super) const SNAPSHOT_RETRY: Duration = Duration::from_secs(30);
/// Pause after a failed read barrier.
const BARRIER_RETRY: Duration = Duration::from_millis(250);
/// Pause between two attempts while the member stops.
pub(super) const STOP_RETRY: Duration = Duration::from_millis(250);

pub(super) struct Lanes {
    pub(crate) now: Duration,
    lanes: [LaneState; Lane::ALL.len()],
    /// Decisions that the caller has not received yet.
    pub(crate) actions: Vec<Action>,
    pub(super) notices: Vec<Notice>,
}

struct LaneState {
    running: Option<Running>,
    /// Earliest start of the next operation.
    ready: Duration,
    /// Failures in a row.
    failures: u32,
    backoff: Backoff,
    error: Option<String>,
}

pub(super) struct Running {
    pub(crate) operation: Operation,
    pub(crate) started: Duration,
    progressed: Duration,
}

impl Lanes {
    pub(crate) fn new(options: &Options) -> Lanes {
        let state = |lane| {
            let (first, limit) = match lane {
                Lane::Snapshot => (SNAPSHOT_RETRY, SNAPSHOT_RETRY),
                Lane::Expire | Lane::Tidy | Lane::Keys => {
                    (CLEANUP_RETRY, options.snapshot_interval.max(CLEANUP_RETRY))
                }
                _ => (options.interval, BACKOFF_MAX),
            };
            LaneState {
                running: None,
                ready: Duration::ZERO,
                failures: 0,
                backoff: Backoff::new(first, limit.min(first.saturating_mul(GROWTH_MAX))),
                error: None,
            }
        };
        Lanes {
            now: Duration::ZERO,
            lanes: Lane::ALL.map(state),
            actions: Vec::new(),
            notices: Vec::new(),
        }
    }

    pub(crate) fn start(&mut self, lane: Lane, operation: Operation) {
        debug_assert!(!self.is_running(lane));
        self.actions.push(Action::Start(lane, operation.clone()));
        self.lanes[lane as usize].running = Some(Running {
            operation,
            started: self.now,
            progressed: self.now,
        });
    }

    pub(crate) fn cancel(&mut self, lane: Lane) {
        self.lanes[lane as usize].running = None;
        self.actions.push(Action::Cancel(lane));
    }

    /// Removes the operation of a lane, because its result has arrived.
    pub(crate) fn finish(&mut self, lane: Lane) -> Option<Running> {
        self.lanes[lane as usize].running.take()
    }

    pub(crate) fn running(&self, lane: Lane) -> Option<&Running> {
        self.lanes[lane as usize].running.as_ref()
    }

    pub(crate) fn is_running(&self, lane: Lane) -> bool {
        self.running(lane).is_some()
    }

    pub(crate) fn is_ready(&self, lane: Lane) -> bool {
        !self.is_running(lane) && self.now >= self.lanes[lane as usize].ready
    }

    pub(crate) fn pause(&mut self, lane: Lane, pause: Duration) {
        self.pause_until(lane, self.now.saturating_add(pause));
    }

    pub(crate) fn pause_until(&mut self, lane: Lane, ready: Duration) {
        self.lanes[lane as usize].ready = ready;
    }

    pub(crate) fn progress(&mut self, now: Duration, lane: Lane) {
        if let Some(running) = &mut self.lanes[lane as usize].running {
            running.progressed = now;
        }
    }

    #[seeded_bug(UploadBug::NoTimeout, return false)]
    pub(crate) fn has_stalled(&self, lane: Lane) -> bool {
        self.running(lane)
            .is_some_and(|running| self.now >= running.progressed + running.operation.timeout())
    }

    /// Returns the number of failures since the last success.
    pub(crate) fn failures(&self, lane: Lane) -> u32 {
        self.lanes[lane as usize].failures
    }

    pub(crate) fn error(&self, lane: Lane) -> Option<&String> {
        self.lanes[lane as usize].error.as_ref()
    }

    /// Forgets the error of work that is no longer needed.
    pub(crate) fn clear_error(&mut self, lane: Lane) {
        self.lanes[lane as usize].error = None;
    }

    pub(crate) fn succeed(&mut self, lane: Lane) {
        let state = &mut self.lanes[lane as usize];
        if state.error.take().is_some() {
            tracing::info!(task = ?lane, "continuous backup works again");
            self.notices.push(Notice::Recovered);
        }
        state.failures = 0;
        state.backoff.reset();
    }

    /// Logs a failure, and pauses the lane. Returns whether it is a failure of the backup.
    pub(crate) fn fail(&mut self, lane: Lane, error: String, destination: &str, is_stopping: bool) -> bool {
        // A member without a quorum is not a failure of the backup.
        if lane == Lane::Barrier {
            self.pause(lane, BARRIER_RETRY);
            return false;
        }
        let state = &mut self.lanes[lane as usize];
        // Each retry would repeat the same message.
        if state.error.is_none() {
            let message = match lane {
                Lane::Snapshot => "cannot upload a base snapshot; retrying",
                Lane::Expire | Lane::Tidy => "cannot remove expired objects of the continuous backup",
                Lane::Keys => "cannot check the key of the continuous backup",
                _ => {
                    self.notices.push(Notice::Failed(error.clone()));
                    "continuous backup failed; retrying"
                }
            };
            tracing::warn!(destination, error, "{message}");
        }
        state.error = Some(error);
        state.failures = state.failures.saturating_add(1);
        let pause = state.backoff.pause();
        self.pause(lane, if is_stopping { STOP_RETRY } else { pause });
        true
    }
}

//! Measures the operations of the log writer or the applier, for the raft loop.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::consensus::Activity;

#[derive(Default)]
pub(crate) struct Stopwatch(Mutex<State>);

#[derive(Default)]
struct State {
    /// Start of the running operation.
    since: Option<Instant>,
    /// Total duration and number of the operations that have finished since the last reading.
    total: Duration,
    count: u32,
}

impl Stopwatch {
    pub(crate) fn start(&self, now: Instant) {
        self.0.lock().since = Some(now);
    }

    /// Counts the running operation, and starts the next one.
    pub(crate) fn lap(&self, now: Instant) {
        let mut state = self.0.lock();
        if let Some(since) = state.since.replace(now) {
            state.total += now.saturating_duration_since(since);
            state.count = state.count.saturating_add(1);
        }
    }

    /// Ends the running operation without counting it.
    pub(crate) fn stop(&self) {
        self.0.lock().since = None;
    }

    pub(crate) fn running_for(&self, now: Instant) -> Duration {
        let since = self.0.lock().since;
        since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Returns what has happened since the last call.
    pub(crate) fn read(&self, now: Instant) -> Activity {
        let running_ms = self.running_for(now).as_millis() as u64;
        let mut state = self.0.lock();
        let mean = std::mem::take(&mut state.total).checked_div(std::mem::take(&mut state.count));
        Activity {
            finished_ms: mean.map(|mean| mean.as_millis() as u64),
            running_ms,
        }
    }
}

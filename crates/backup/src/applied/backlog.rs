//! Monotonic times of the applied entries that the destination lacks, including those that the buffer has dropped.

use std::collections::VecDeque;
use std::time::Duration;

/// Entries within this time share a mark.
const RESOLUTION: Duration = Duration::from_millis(250);
const MARKS_MAX: usize = 4096;

#[derive(Default)]
pub(crate) struct Backlog {
    /// Index of the last entry and time of the first, oldest first.
    marks: VecDeque<(u64, Duration)>,
    /// Highest index that is marked or stored.
    last: u64,
}

impl Backlog {
    /// Records that the member has applied the log up to `index`.
    pub(crate) fn applied(&mut self, now: Duration, index: u64) {
        if index <= self.last {
            return;
        }
        self.last = index;
        let is_full = self.marks.len() >= MARKS_MAX;
        match self.marks.back_mut() {
            Some((last, since)) if is_full || now < *since + RESOLUTION => *last = index,
            _ => self.marks.push_back((index, now)),
        }
    }

    /// Records that the destination has the log up to `index`.
    pub(crate) fn stored(&mut self, index: u64) {
        self.last = self.last.max(index);
        while self.marks.front().is_some_and(|(last, _)| *last <= index) {
            self.marks.pop_front();
        }
    }

    /// Returns the time of the oldest entry that the destination lacks.
    pub(crate) fn since(&self) -> Option<Duration> {
        self.marks.front().map(|(_, since)| *since)
    }
}

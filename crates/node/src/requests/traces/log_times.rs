//! Times at which the latest log entries were written and committed.

use std::collections::VecDeque;
use std::time::Duration;

/// Number of writes and of commits that are kept. An entry is applied soon after both.
const STEPS_MAX: usize = 1024;

/// Times of one log entry on this member, as far as they are known.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct EntryTimes {
    /// Start of the write, and end of the sync.
    pub(crate) written: Option<(Duration, Duration)>,
    pub(crate) committed: Option<Duration>,
}

/// The latest writes and commits. Each covers several entries.
#[derive(Default)]
pub(super) struct LogTimes {
    writes: Steps<(Duration, Duration)>,
    commits: Steps<Duration>,
    /// Commit index.
    committed: u64,
}

impl LogTimes {
    /// Records that the entries from `first` to `last` were written and synced.
    pub(crate) fn written(&mut self, first: u64, last: u64, started: Duration, synced: Duration) {
        self.writes.push(first, last, (started, synced));
    }

    /// Records that the commit index increased to `index`.
    pub(crate) fn committed(&mut self, index: u64, at: Duration) {
        self.commits.push(self.committed + 1, index, at);
        self.committed = index;
    }

    pub(crate) fn of(&self, index: u64) -> EntryTimes {
        EntryTimes {
            written: self.writes.find(index),
            committed: self.commits.find(index),
        }
    }
}

/// Consecutive ranges of entries with a value each: first entry, last entry, value.
struct Steps<T>(VecDeque<(u64, u64, T)>);

impl<T> Default for Steps<T> {
    fn default() -> Self {
        Steps(VecDeque::new())
    }
}

impl<T: Copy> Steps<T> {
    fn push(&mut self, first: u64, last: u64, value: T) {
        // A new leader replaces entries that were not committed.
        while self.0.back().is_some_and(|(_, before, _)| *before >= first) {
            self.0.pop_back();
        }
        if self.0.len() == STEPS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((first, last, value));
    }

    fn find(&self, index: u64) -> Option<T> {
        let position = self.0.partition_point(|(_, last, _)| *last < index);
        let (first, _, value) = self.0.get(position)?;
        (*first <= index).then_some(*value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn an_entry_has_the_times_of_its_batch() {
        let mut times = LogTimes::default();
        times.written(5, 7, at(1), at(2));
        times.written(8, 8, at(2), at(3));
        times.committed(6, at(4));
        let times_of_7 = EntryTimes {
            written: Some((at(1), at(2))),
            committed: None,
        };
        assert_eq!(times.of(7), times_of_7);
        assert_eq!(times.of(8).written, Some((at(2), at(3))));
        assert_eq!(times.of(6).committed, Some(at(4)));
        assert_eq!([4, 9].map(|index| times.of(index).written), [None, None]);
    }

    /// Catches: after a change of the leader, an entry gets the times of the one that it replaced.
    #[test]
    fn replaced_entries_lose_their_times() {
        let mut times = LogTimes::default();
        times.written(1, 3, at(1), at(2));
        times.written(4, 9, at(2), at(3));
        times.written(3, 3, at(5), at(6));
        assert_eq!(times.of(3).written, Some((at(5), at(6))));
        assert_eq!(times.of(4).written, None);
    }

    #[test]
    fn only_the_latest_times_are_kept() {
        let mut times = LogTimes::default();
        for index in 1..=STEPS_MAX as u64 + 1 {
            times.committed(index, at(index));
        }
        assert_eq!(times.of(1).committed, None);
        assert_eq!(times.of(2).committed, Some(at(2)));
    }
}

//! The backlog: applied entries that have left memory, but stay in the log on disk for a follower that catches up.
//!
//! Raft needs their terms without waiting, and the limit needs their size. Both are kept for runs of entries, so a
//! backlog of gigabytes takes some kilobytes of memory.

use std::collections::VecDeque;

/// Size in bytes at which a run ends. The size of the backlog is exact up to this.
const RUN_BYTES_MAX: u64 = 1 << 20;

/// Terms and sizes of consecutive entries.
pub struct Backlog {
    /// Index and term of the entry before the first one.
    base: (u64, u64),
    runs: VecDeque<Run>,
    bytes: u64,
}

/// Consecutive entries of one term.
struct Run {
    last: u64,
    term: u64,
    bytes: u64,
}

impl Backlog {
    /// Returns an empty backlog that begins after the entry with this index and term.
    pub fn after(base: (u64, u64)) -> Self {
        Self {
            base,
            runs: VecDeque::new(),
            bytes: 0,
        }
    }

    /// Returns the index before the first entry.
    pub fn base(&self) -> u64 {
        self.base.0
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds the entry that follows the last one.
    pub fn push(&mut self, index: u64, term: u64, bytes: u64) {
        self.bytes += bytes;
        match self.runs.back_mut() {
            Some(run) if run.term == term && run.bytes < RUN_BYTES_MAX => {
                run.last = index;
                run.bytes += bytes;
            }
            _ => self.runs.push_back(Run {
                last: index,
                term,
                bytes,
            }),
        }
    }

    /// Removes the entries up to `index`.
    pub fn release(&mut self, index: u64) {
        while self.base.0 < index
            && let Some(run) = self.runs.front()
        {
            self.base = (index.min(run.last), run.term);
            if run.last <= index {
                self.bytes -= run.bytes;
                self.runs.pop_front();
            }
        }
    }

    /// Returns the term of `index` if it is in the backlog or is its base.
    pub fn term_of(&self, index: u64) -> Option<u64> {
        if index <= self.base.0 {
            return (index == self.base.0).then_some(self.base.1);
        }
        let at = self.runs.partition_point(|run| run.last < index);
        self.runs.get(at).map(|run| run.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_and_size_follow_pushes_and_releases() {
        let mut backlog = Backlog::after((10, 1));
        for (index, term) in [(11, 1), (12, 1), (13, 3), (14, 3), (15, 3)] {
            backlog.push(index, term, RUN_BYTES_MAX / 2);
        }
        let terms = |backlog: &Backlog| [9, 10, 12, 13, 15, 16].map(|index| backlog.term_of(index));
        assert_eq!(terms(&backlog), [None, Some(1), Some(1), Some(3), Some(3), None]);
        backlog.release(13);
        assert_eq!(terms(&backlog), [None, None, None, Some(3), Some(3), None]);
        assert_eq!(backlog.bytes(), 3 * RUN_BYTES_MAX / 2);
        backlog.release(99);
        assert!(backlog.is_empty());
        assert_eq!((backlog.base(), backlog.bytes()), (15, 0));
    }
}

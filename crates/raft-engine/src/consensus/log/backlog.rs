//! The backlog: applied entries that have left memory, but stay in the log on disk for followers that catch up.
//!
//! Raft needs their terms without waiting, and the limit needs their size. Both are kept for runs of entries, so a
//! backlog of gigabytes takes some kilobytes of memory.

use std::collections::VecDeque;
use std::ops::Range;

/// Size in bytes at which a run ends. The size of the backlog is exact up to this.
const RUN_BYTES_MAX: u64 = 1 << 20;

/// Term of the entries that a bootstrap or a restore writes.
const BOOTSTRAP_TERM: u64 = 1;

/// A read of the log on disk.
pub(crate) enum BacklogRead {
    /// The first entries of a range, for one append.
    Entries { range: Range<u64>, bytes_max: u64 },
    /// The terms of some entries that end at the base of the backlog.
    Terms { last: u64 },
}

/// Terms and sizes of consecutive entries.
pub(crate) struct Backlog {
    /// Index and term of the entry before the first one.
    base: (u64, u64),
    runs: VecDeque<Run>,
    /// Size of all entries that were ever added.
    end_offset: u64,
}

/// Consecutive entries of one term.
struct Run {
    last: u64,
    term: u64,
    start_offset: u64,
}

impl Backlog {
    /// Returns an empty backlog that begins after the entry with this index and term.
    pub(crate) fn after(base: (u64, u64)) -> Self {
        Self {
            base,
            runs: VecDeque::new(),
            end_offset: 0,
        }
    }

    /// Returns the index before the first entry.
    pub(crate) fn base(&self) -> u64 {
        self.base.0
    }

    /// Returns the size of the entries after `index`. Prepended entries do not count.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        let run = self.runs.get(self.runs.partition_point(|run| run.last <= index));
        run.map_or(0, |run| self.end_offset - run.start_offset)
    }

    /// Returns the lowest index that is known to be from an elected leader. A member without such an entry is new, and
    /// gets a snapshot: the log lacks restored data, and can have entries that its version does not know.
    #[support::seeded_bugs::seeded_bug(crate::BacklogBug::NewMemberGetsLog, return 0)]
    pub(crate) fn first_elected(&self) -> u64 {
        if self.base.1 > BOOTSTRAP_TERM {
            return self.base.0;
        }
        let bootstrap = self.runs.iter().take_while(|run| run.term <= BOOTSTRAP_TERM);
        bootstrap.last().map_or(self.base.0, |run| run.last) + 1
    }

    /// Adds earlier entries, if the last one is the base. Returns whether the backlog has grown.
    pub(crate) fn prepend(&mut self, mut earlier: Backlog) -> bool {
        earlier.release(earlier.first_elected());
        if earlier.runs.back().map(|run| (run.last, run.term)) != Some(self.base) {
            return false;
        }
        let start_offset = self.end_offset - self.bytes_after(0);
        for run in earlier.runs.into_iter().rev() {
            self.runs.push_front(Run { start_offset, ..run });
        }
        self.base = earlier.base;
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds the entry that follows the last one.
    pub(crate) fn push(&mut self, index: u64, term: u64, bytes: u64) {
        let start_offset = self.end_offset;
        self.end_offset += bytes;
        match self.runs.back_mut() {
            Some(run) if run.term == term && start_offset - run.start_offset < RUN_BYTES_MAX => {
                run.last = index
            }
            _ => self.runs.push_back(Run {
                last: index,
                term,
                start_offset,
            }),
        }
    }

    /// Removes the entries up to `index`.
    pub(crate) fn release(&mut self, index: u64) {
        while self.base.0 < index
            && let Some(run) = self.runs.front()
        {
            self.base = (index.min(run.last), run.term);
            if run.last <= index {
                self.runs.pop_front();
            }
        }
    }

    /// Returns the term of `index` if it is in the backlog or is its base.
    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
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
        assert_eq!(backlog.bytes_after(0), 3 * RUN_BYTES_MAX / 2);
        backlog.release(99);
        assert!(backlog.is_empty());
        assert_eq!((backlog.base(), backlog.bytes_after(0)), (15, 0));
    }
}

//! Finds the entries that a member has applied long after their commit: after a restart, a partition or a pause.
//!
//! The log has no times. A read barrier bounds them: each entry after its index was committed after it began.

use std::collections::VecDeque;
use std::time::Duration;

/// Greatest time between the commit of an entry and the time that it gets.
pub(crate) const DELAY_MAX: Duration = Duration::from_secs(3);
const RUNS_MAX: usize = 4096;

/// A completed read barrier.
#[derive(Clone, Copy)]
pub(crate) struct Barrier {
    /// Applied index at its end.
    pub(crate) index: u64,
    pub(crate) started: Duration,
    pub(crate) started_ms: u64,
}

/// Consecutive entries that may have been applied late.
#[derive(Clone, Copy)]
pub(crate) struct Late {
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// They were committed after this time of day; 0 if it is unknown.
    pub(crate) since_ms: u64,
}

#[derive(Default)]
pub(crate) struct Timing {
    /// The last two, newest first. The entries up to the newest one can still be on their way to the buffer.
    barriers: [Option<Barrier>; 2],
    runs: VecDeque<Late>,
    /// The member has no barriers, so the time of applying has to do.
    is_off: bool,
}

impl Timing {
    pub(crate) fn confirm(&mut self, barrier: Barrier) {
        self.barriers = [Some(barrier), self.barriers[0]];
    }

    pub(crate) fn switch_off(&mut self) {
        self.is_off = true;
        self.runs.clear();
    }

    /// Returns whether an entry that is applied now gets the time of its commit.
    pub(crate) fn is_current(&self, now: Duration) -> bool {
        self.is_off || self.barriers[0].is_some_and(|barrier| now <= barrier.started + DELAY_MAX)
    }

    /// Records that entries were applied.
    pub(crate) fn applied(&mut self, now: Duration, first: u64, last: u64) {
        let bound = self
            .barriers
            .iter()
            .flatten()
            .find(|barrier| barrier.index < first);
        if self.is_off || bound.is_some_and(|barrier| now <= barrier.started + DELAY_MAX) {
            return;
        }
        let since_ms = bound.map_or(0, |barrier| barrier.started_ms);
        let is_full = self.runs.len() >= RUNS_MAX;
        match self.runs.back_mut() {
            Some(run) if is_full || (run.last + 1 == first && run.since_ms == since_ms) => run.last = last,
            _ => self.runs.push_back(Late {
                first,
                last,
                since_ms,
            }),
        }
    }

    /// Returns the smallest range with all late entries from `first` to `last`.
    pub(crate) fn late(&self, first: u64, last: u64) -> Option<Late> {
        let mut runs = self
            .runs
            .iter()
            .filter(|run| run.last.min(last) >= run.first.max(first));
        let oldest = runs.next()?;
        Some(Late {
            first: oldest.first.max(first),
            last: runs.next_back().unwrap_or(oldest).last.min(last),
            since_ms: oldest.since_ms,
        })
    }

    /// Forgets the entries that the destination has.
    pub(crate) fn release(&mut self, index: u64) {
        self.runs.retain(|run| run.last > index);
    }
}

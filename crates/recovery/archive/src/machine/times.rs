//! Keeps a restore to a time from relying on the times of entries that were applied late.

use super::{Lane, Machine, Operation};
use crate::Segment;
use crate::bugs::HistoryBug;
use crate::claim::{Claim, entries};
use crate::item::Untimed;
use crate::timing::{Barrier, DELAY_MAX};
use std::time::Duration;

/// Time between two read barriers.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after a failed one.
pub(super) const RETRY: Duration = Duration::from_millis(250);

/// Returns whether a command can change the data.
pub(crate) type IsWrite = Box<dyn Fn(&[u8]) -> bool + Send>;

impl Machine {
    pub(super) fn poll_barrier(&mut self) {
        if self.view.leader != 0 && self.stopped.is_none() && self.is_ready(Lane::Barrier) {
            self.start(Lane::Barrier, Operation::Barrier);
        }
    }

    /// Records a barrier that began at `started`. `None` means that the member has no barriers.
    pub(super) fn confirmed(&mut self, started: Duration, index: Option<u64>) {
        let Some(index) = index else {
            self.state.timing.lock().switch_off();
            return self.pause(Lane::Barrier, Duration::MAX);
        };
        let started_ms = self
            .now_ms
            .saturating_sub((self.now - started).as_millis() as u64);
        self.state.timing.lock().confirm(Barrier {
            index,
            started,
            started_ms,
        });
        self.lanes[Lane::Barrier as usize].ready = started + BARRIER_INTERVAL;
    }

    /// Returns whether a barrier is about to show where the late entries end.
    pub(super) fn awaits_barrier(&self) -> bool {
        let running = self.lanes[Lane::Barrier as usize].running.as_ref();
        running.is_some_and(|running| self.now < running.started + DELAY_MAX)
            && !self.state.timing.lock().is_current(self.now)
    }

    /// Returns whether another member may have better times for the entries from `index` on.
    pub(super) fn is_late_from(&self, index: u64) -> bool {
        self.state.timing.lock().late(index, u64::MAX).is_some()
    }

    /// Returns the span in which the writes of a claim, from `first` on, may have happened before their times.
    pub(super) fn untimed(
        &self,
        claim: &Claim,
        segment: &Segment,
        first: u64,
        floor_ms: u64,
    ) -> Option<Untimed> {
        let timing = self.state.timing.lock();
        let late = timing.late(first, claim.name.last)?;
        // A restore stops at the first later entry, even if only an entry behind that one is a write.
        let may_go_on = late.last == claim.name.last
            && (timing.late(late.last + 1, late.last + 1).is_some()
                || (!timing.is_current(self.now) && self.stopped.is_none()));
        drop(timing);
        let mut entries = entries(segment).filter(|entry| (late.first..=late.last).contains(&entry.index));
        let has_write = entries.any(|entry| entry.command.is_some_and(|command| (self.is_write)(&command)));
        let time_at = |index: u64| {
            let time = claim.times.iter().rfind(|(first, _)| *first <= index);
            time.map_or(floor_ms, |(_, time_ms)| *time_ms)
        };
        let span = Untimed {
            first: late.first,
            last: late.last,
            from_ms: late.since_ms.max(time_at(late.first - 1)),
            to_ms: time_at(late.last),
        };
        let is_needed = (has_write || may_go_on) && span.from_ms < span.to_ms;
        (is_needed && !HistoryBug::LateEntriesKeepTimes.is_on()).then_some(span)
    }
}

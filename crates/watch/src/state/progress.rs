//! Timer for the progress reports to idle watchers.

use model::Revision;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// Due times of the streams with watchers that requested progress reports.
pub(crate) struct ProgressTimer {
    interval: Duration,
    due: BTreeSet<(Duration, u64)>,
    /// Due time of each stream; `None` until the next tick, which has the current time.
    streams: HashMap<u64, Option<Duration>>,
    unscheduled: Vec<u64>,
    /// The compacted revision at the last tick.
    compacted: Revision,
}

/// The occasion of a progress report.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Occasion {
    Interval,
    /// A client resumes from the last revision that it was told, which must not fall behind the compacted one.
    Compaction,
}

impl ProgressTimer {
    pub(crate) fn new(interval: Duration) -> ProgressTimer {
        ProgressTimer {
            interval,
            due: BTreeSet::new(),
            streams: HashMap::new(),
            unscheduled: Vec::new(),
            compacted: Revision::NEVER_COMPACTED,
        }
    }

    /// Adds a stream, unless it is already there.
    pub(crate) fn add(&mut self, stream: u64) {
        self.streams.entry(stream).or_insert_with(|| {
            self.unscheduled.push(stream);
            None
        });
    }

    /// Removes a stream.
    pub(crate) fn remove(&mut self, stream: u64) {
        if let Some(Some(at)) = self.streams.remove(&stream) {
            self.due.remove(&(at, stream));
        }
    }

    /// Returns whether streams wait for their first due time.
    pub(crate) fn has_unscheduled(&self) -> bool {
        !self.unscheduled.is_empty()
    }

    /// Returns the streams that are due, in order, and schedules each again after an interval.
    pub(crate) fn take_due(&mut self, now: Duration) -> Vec<u64> {
        for stream in std::mem::take(&mut self.unscheduled) {
            self.schedule(stream, now + self.interval_of(stream));
        }
        let mut streams = Vec::new();
        while let Some((at, stream)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.due.pop_first();
            streams.push(stream);
            // Counted from the due time, so that a late tick does not delay later reports. One report replaces all that
            // were missed.
            let interval = self.interval_of(stream);
            let next = at + interval;
            self.schedule(stream, if next > now { next } else { now + interval });
        }
        streams
    }

    /// Returns all streams, in order, if the store has been compacted since the last call.
    pub(crate) fn take_compacted(&mut self, compacted: Revision) -> BTreeSet<u64> {
        match std::mem::replace(&mut self.compacted, compacted) < compacted {
            true => self.streams.keys().copied().collect(),
            false => BTreeSet::new(),
        }
    }

    /// Returns when the next stream is due.
    pub(crate) fn next(&self) -> Option<Duration> {
        self.due.first().map(|(at, _)| *at)
    }

    fn schedule(&mut self, stream: u64, at: Duration) {
        if let Some(entry) = self.streams.get_mut(&stream) {
            *entry = Some(at);
            self.due.insert((at, stream));
        }
    }

    /// Returns the interval plus up to a tenth, always the same for a stream.
    fn interval_of(&self, stream: u64) -> Duration {
        let spread = stream.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
        let interval = self.interval.max(Duration::from_millis(1));
        interval + interval / 10 * spread as u32 / 0xffff
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_due_once_per_interval() {
        let mut timer = ProgressTimer::new(Duration::from_secs(100));
        timer.add(1);
        timer.add(1);
        let at = |secs| Duration::from_secs(secs);
        assert_eq!(timer.take_due(at(5)), []);
        let first = timer.next().unwrap();
        assert!((at(105)..=at(115)).contains(&first));
        assert_eq!(timer.take_due(first), [1]);
        assert_eq!(timer.take_due(first), []);
        // After several missed intervals, a stream reports once.
        assert_eq!(timer.take_due(at(1000)), [1]);
        assert_eq!(timer.take_due(at(1000)), []);
        timer.remove(1);
        assert_eq!(timer.next(), None);
    }
}

//! Event queue, ordered by time. Events with the same time keep the order in which they were scheduled.

use super::Event;
use crate::world::time::Nanos;
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Event queue.
#[derive(Default)]
pub(super) struct Queue {
    heap: BinaryHeap<Entry>,
    /// Number of events ever scheduled.
    count: u64,
}

struct Entry {
    at: Nanos,
    number: u64,
    event: Event,
}

impl Queue {
    /// Schedules an event.
    pub(super) fn push(&mut self, at: Nanos, event: Event) {
        self.count += 1;
        let number = self.count;
        self.heap.push(Entry { at, number, event });
    }

    /// Removes and returns the next event, unless it is later than `until`.
    pub(super) fn pop_until(&mut self, until: Nanos) -> Option<(Nanos, Event)> {
        let next = self.heap.peek().filter(|next| next.at <= until)?.at;
        Some((next, self.heap.pop()?.event))
    }

    /// Moves the selected events to `soon`, if they are later.
    pub(super) fn expedite(&mut self, soon: Nanos, which: impl Fn(&Event) -> bool) {
        let mut entries = std::mem::take(&mut self.heap).into_vec();
        for entry in entries.iter_mut().filter(|entry| which(&entry.event)) {
            entry.at = entry.at.min(soon);
        }
        self.heap = entries.into();
    }
}

impl Entry {
    fn sort_key(&self) -> (Nanos, u64) {
        (self.at, self.number)
    }
}

impl Ord for Entry {
    /// Reverses the order, because the heap returns its greatest element first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.sort_key().cmp(&self.sort_key())
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.sort_key() == other.sort_key()
    }
}

impl Eq for Entry {}

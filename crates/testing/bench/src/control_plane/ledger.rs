//! Matches the events of one watch with the acknowledged writes. Either can arrive first.

use crate::clock::Nanos;
use std::collections::BTreeMap;

/// A write to one key.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Change {
    pub(super) revision: i64,
    /// Revision of the value that it replaced, or 0.
    pub(super) previous: i64,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// Revision up to which the watch claims to be complete.
    pub(super) revision: i64,
    /// Writes without an event so far, with the time of their acknowledgement.
    awaited: BTreeMap<i64, (Change, Nanos)>,
    /// Events without an acknowledgement so far. Those of failed requests stay.
    early: BTreeMap<i64, Change>,
    pub(super) missed: u64,
    /// Events that were repeated, out of order, or without the right previous value.
    pub(super) wrong: u64,
}

impl Ledger {
    pub(super) fn on_write(&mut self, write: Change, now: Nanos) {
        if write.revision > self.revision {
            self.awaited.insert(write.revision, (write, now));
        } else if let Some(event) = self.early.remove(&write.revision) {
            self.wrong += u64::from(event != write);
        } else {
            self.missed += 1;
        }
    }

    /// Returns when the event's write was acknowledged, if it has been.
    pub(super) fn on_event(&mut self, event: Change) -> Option<Nanos> {
        if event.revision <= self.revision {
            self.wrong += 1;
            return None;
        }
        let awaited = self.awaited.remove(&event.revision);
        self.advance(event.revision);
        let Some((write, time)) = awaited else {
            self.early.insert(event.revision, event);
            return None;
        };
        self.wrong += u64::from(event != write);
        Some(time)
    }

    /// Records that no more events up to `revision` will arrive.
    pub(super) fn advance(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
        while let Some(first) = self.awaited.first_entry()
            && *first.key() <= revision
        {
            first.remove();
            self.missed += 1;
        }
    }

    /// Returns the acknowledgement times of the writes whose events are still to come, in revision order.
    pub(super) fn awaited(&self) -> impl Iterator<Item = Nanos> {
        self.awaited.values().map(|(_, time)| *time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_found_wherever_the_acknowledgements_arrive() {
        let change = |&(revision, previous): &(i64, i64)| Change { revision, previous };
        // The results are the numbers of missed, wrong and undelivered events.
        for (case, events, expected) in [
            ("correct", vec![(2, 0), (4, 2), (6, 4)], (0, 0, 0)),
            (
                "unacknowledged write",
                vec![(2, 0), (3, 0), (4, 2), (6, 4)],
                (0, 0, 0),
            ),
            ("gap", vec![(2, 0), (6, 4)], (1, 0, 0)),
            ("lost tail", vec![(2, 0), (4, 2)], (0, 0, 1)),
            ("repeat", vec![(2, 0), (4, 2), (4, 2), (6, 4)], (0, 1, 0)),
            ("swap", vec![(4, 2), (2, 0), (6, 4)], (1, 1, 0)),
            ("no previous value", vec![(2, 0), (4, 0), (6, 4)], (0, 1, 0)),
        ] {
            for split in 0..=events.len() {
                let mut ledger = Ledger::default();
                for event in &events[..split] {
                    ledger.on_event(change(event));
                }
                for write in &[(6, 4), (2, 0), (4, 2)] {
                    ledger.on_write(change(write), 0);
                }
                for event in &events[split..] {
                    ledger.on_event(change(event));
                }
                assert_eq!(
                    (ledger.missed, ledger.wrong, ledger.awaited().count()),
                    expected,
                    "{case}, {split}"
                );
            }
        }
    }
}

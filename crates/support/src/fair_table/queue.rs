//! The latest entries of any number of parties.

use crate::fair_table::shares::Shares;
use std::collections::{BTreeMap, BTreeSet};

/// A bounded queue. When it is full, it drops the oldest entry of the [dominant](Shares::dominant) party, or the oldest of
/// all if there is none.
pub struct FairQueue<P, T> {
    capacity: usize,
    /// By sequence number.
    entries: BTreeMap<u64, (P, T)>,
    by_party: BTreeSet<(P, u64)>,
    shares: Shares<P>,
    next_number: u64,
}

impl<P: Ord + Clone, T> FairQueue<P, T> {
    pub fn new(capacity: usize) -> FairQueue<P, T> {
        FairQueue {
            capacity,
            entries: BTreeMap::new(),
            by_party: BTreeSet::new(),
            shares: Shares::new(capacity),
            next_number: 0,
        }
    }

    pub fn push(&mut self, party: P, entry: T) {
        self.shares.add(&party, 1);
        self.by_party.insert((party.clone(), self.next_number));
        self.entries.insert(self.next_number, (party, entry));
        self.next_number += 1;
        if self.entries.len() <= self.capacity {
            return;
        }
        let oldest = match self.shares.dominant() {
            Some(party) => self.numbers_of(party).next(),
            None => self.entries.keys().next().copied(),
        };
        if let Some((number, (party, _))) = oldest.and_then(|number| self.entries.remove_entry(&number)) {
            self.shares.remove(&party, 1);
            self.by_party.remove(&(party, number));
        }
    }

    /// Returns all entries, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&P, &T)> {
        self.entries.values().map(|(party, entry)| (party, entry))
    }

    /// Returns the entries of one party, oldest first.
    pub fn of(&self, party: &P) -> impl DoubleEndedIterator<Item = &T> {
        self.numbers_of(party).map(|number| &self.entries[&number].1)
    }

    fn numbers_of(&self, party: &P) -> impl DoubleEndedIterator<Item = u64> {
        let all = (party.clone(), 0)..=(party.clone(), u64::MAX);
        self.by_party.range(all).map(|(_, number)| *number)
    }
}

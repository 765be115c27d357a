//! The part of a table that each party uses.

use crate::fair_table::bugs::FairnessBug;
use crate::seeded_bugs::seeded_bug;
use std::collections::BTreeMap;

/// Finds the party that must give way in a full table: the largest one, if it uses more than a quarter.
///
/// Smaller parties are left alone. Otherwise the single entries of many past clients would never age out.
pub struct Shares<P> {
    capacity: usize,
    used: BTreeMap<P, usize>,
    /// The few parties beyond their share, so that no call has to visit all parties.
    large: Vec<P>,
}

impl<P: Ord + Clone> Shares<P> {
    /// `capacity` and the amounts can be entries or bytes.
    pub fn new(capacity: usize) -> Shares<P> {
        Shares {
            capacity,
            used: BTreeMap::new(),
            large: Vec::new(),
        }
    }

    pub fn add(&mut self, party: &P, amount: usize) {
        *self.used.entry(party.clone()).or_default() += amount;
        if self.exceeds_share(party) && !self.large.contains(party) {
            self.large.push(party.clone());
        }
    }

    pub fn remove(&mut self, party: &P, amount: usize) {
        match self.used.get_mut(party) {
            Some(used) if *used > amount => *used -= amount,
            _ => drop(self.used.remove(party)),
        }
        if !self.exceeds_share(party) {
            self.large.retain(|large| large != party);
        }
    }

    #[seeded_bug(FairnessBug::NoShare, self.capacity / 4 => 1)]
    pub fn exceeds_share(&self, party: &P) -> bool {
        self.used.get(party).is_some_and(|used| *used > self.capacity / 4)
    }

    /// Returns the largest party, if it exceeds its share.
    #[seeded_bug(FairnessBug::OldestDropped, return None)]
    pub fn dominant(&self) -> Option<&P> {
        self.large.iter().max_by_key(|party| self.used.get(party))
    }
}

//! Checksums of the applied log. They outlast the entries in the buffer, and are the evidence of a member's history.

use std::collections::VecDeque;

/// Checksums of earlier versions that are recognized as meaningless.
const UNANCHORED_MAX: usize = 1024;

/// Checksums of consecutive entries. The first one has a command, because only commands are unique to one history.
pub(crate) struct Checksums {
    first: u64,
    sums: VecDeque<u32>,
    count_max: usize,
    /// Indexes and checksums that a buffer gets if it begins after the last command. Earlier versions put them into names.
    unanchored: VecDeque<(u64, u32)>,
}

impl Checksums {
    pub(crate) fn new(count_max: usize) -> Checksums {
        Checksums {
            first: 0,
            sums: VecDeque::new(),
            count_max,
            unanchored: VecDeque::new(),
        }
    }

    /// Adds the checksum at an entry. Keeps those from `needed` on, even beyond the limit.
    pub(crate) fn push(&mut self, (index, term): (u64, u64), sum: u32, has_command: bool, needed: u64) {
        if !has_command {
            self.add_unanchored(index, term);
        }
        if index != self.first + self.sums.len() as u64 {
            self.sums.clear();
        }
        if self.sums.is_empty() {
            self.first = index;
            if !has_command {
                return;
            }
        }
        while self.sums.len() >= self.count_max && self.first < needed && self.sums.pop_front().is_some() {
            self.first += 1;
        }
        self.sums.push_back(sum);
    }

    fn add_unanchored(&mut self, index: u64, term: u64) {
        let before = self.unanchored.iter().rev().take_while(|(at, _)| at + 1 == index);
        let starts: Vec<u32> = before.map(|(_, sum)| *sum).chain([0]).collect();
        let sums = starts
            .into_iter()
            .map(|start| (index, state_machine::lineage::checksum(start, index, term, None)));
        self.unanchored.extend(sums);
        self.unanchored
            .drain(..self.unanchored.len().saturating_sub(UNANCHORED_MAX));
    }

    /// Returns whether the checksum in a name is evidence for or against a history.
    pub(crate) fn is_evidence(&self, index: u64, link: u32) -> bool {
        let first = self.unanchored.partition_point(|(at, _)| *at < index);
        let mut same = self.unanchored.range(first..).take_while(|(at, _)| *at == index);
        link != 0 && same.all(|(_, sum)| *sum != link)
    }

    pub(crate) fn at(&self, index: u64) -> Option<u32> {
        let at = usize::try_from(index.checked_sub(self.first)?).ok()?;
        self.sums.get(at).copied()
    }
}

//! The raft log in memory, as the `raft` crate reads it.
//!
//! Holds all entries since the last compaction, durable or not: raft may read an entry as soon as it has returned it,
//! while the log writer makes it durable in parallel. Memory is bounded by the unapplied entries (`validate` rejects
//! more beyond the limit in `writes`) plus the entries retained for followers (count and bytes, options).
//! Followers that are further behind get the entries of the [`Backlog`], if necessary after a snapshot.

use std::cell::RefCell;
use std::collections::VecDeque;

use raft::eraftpb::{self, EntryType};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use wal::Entry;

use super::backlog::Backlog;
use crate::AppliedPosition;
use crate::consensus::violation::{InvariantViolation, ensure};
use crate::encoding::{change, configuration};

pub(crate) struct InMemoryLog {
    /// Index and term of the entry before the first one held. It is applied, and was compacted or is covered by a
    /// snapshot.
    base: (u64, u64),
    /// Byte offset of the first entry, counted since the start and never reset. Allows measuring ranges in O(1).
    base_offset: u64,
    entries: VecDeque<Slot>,
    /// Ends at `base`.
    backlog: Backlog,
    /// The backlog after this index must stay on disk. The part before it stays only while there is room.
    pinned_after: u64,
    /// A part of the backlog that raft is about to send, and its first index.
    lent: Option<(u64, Vec<Entry>)>,
    initial: RaftState,
    snapshot: Option<CheckpointHandle>,
    /// Peers that requested a snapshot while there was none. A `RefCell`, because raft requests them through `&self`.
    snapshot_requested_by: RefCell<Vec<u64>>,
}

struct Slot {
    entry: Entry,
    end_offset: u64,
}

/// A checkpoint that the caller holds under `token`.
pub(crate) struct CheckpointHandle {
    pub(crate) token: u64,
    pub(crate) applied: AppliedPosition,
    /// Tick at which it was created.
    pub(crate) created_tick: u64,
}

impl InMemoryLog {
    pub(crate) fn new(base: (u64, u64), entries: Vec<Entry>, initial: RaftState) -> Self {
        let mut log = Self {
            base,
            base_offset: 0,
            entries: VecDeque::with_capacity(entries.len()),
            backlog: Backlog::after(base),
            pinned_after: base.0,
            lent: None,
            initial,
            snapshot: None,
            snapshot_requested_by: RefCell::default(),
        };
        log.append(&entries);
        log
    }

    pub(crate) fn first(&self) -> u64 {
        self.base.0 + 1
    }

    pub(crate) fn last(&self) -> u64 {
        self.base.0 + self.entries.len() as u64
    }

    /// Appends entries. Replaces existing ones from the first new entry's index on.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        // A gap would give all later entries a wrong index.
        assert!(
            (self.first()..=self.last() + 1).contains(&first.index),
            "entry {} cannot follow the log in memory, which has entries {} to {}",
            first.index,
            self.first(),
            self.last()
        );
        self.entries.truncate((first.index - self.first()) as usize);
        let mut offset = self.offset(self.last());
        for entry in entries {
            offset += memory_bytes(entry);
            self.entries.push_back(Slot {
                entry: entry.clone(),
                end_offset: offset,
            });
        }
    }

    /// Removes all entries and continues after a snapshot.
    pub(crate) fn reset(&mut self, index: u64, term: u64) {
        self.base_offset = self.offset(self.last());
        self.base = (index, term);
        self.entries.clear();
        self.compact(index);
    }

    /// Removes entries up to `index`, which must be applied, and the backlog.
    pub(crate) fn compact(&mut self, index: u64) {
        while self.base.0 < index && self.pop_front().is_some() {}
        self.backlog = Backlog::after(self.base);
        self.pinned_after = self.base.0;
    }

    /// Moves entries up to `index`, which must be applied, to the backlog.
    pub(crate) fn move_to_backlog(&mut self, index: u64) {
        while self.base.0 < index
            && let Some(entry) = self.pop_front()
        {
            self.backlog.push(entry.index, entry.term, memory_bytes(&entry));
        }
    }

    fn pop_front(&mut self) -> Option<Entry> {
        let slot = self.entries.pop_front()?;
        self.base = (slot.entry.index, slot.entry.term);
        self.base_offset = slot.end_offset;
        Some(slot.entry)
    }

    pub(crate) fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    /// Removes the entries of the backlog up to `index`.
    pub(crate) fn release_backlog(&mut self, index: u64) {
        self.backlog.release(index);
        self.unpin(index);
    }

    /// See [`Backlog::prepend`].
    pub(crate) fn prepend_backlog(&mut self, earlier: Backlog) -> bool {
        self.backlog.prepend(earlier)
    }

    pub(crate) fn pinned_after(&self) -> u64 {
        self.pinned_after
    }

    /// Allows the disk to drop the backlog up to `index`.
    pub(crate) fn unpin(&mut self, index: u64) {
        self.pinned_after = self.pinned_after.max(index.min(self.base.0));
    }

    /// Sets the entries of the backlog that raft can read, and their first index.
    pub(crate) fn lend(&mut self, entries: Option<(u64, Vec<Entry>)>) {
        self.lent = entries;
    }

    /// Returns the size of the entries in `(after, to]` in bytes.
    pub(crate) fn bytes(&self, after: u64, to: u64) -> u64 {
        self.offset(to).saturating_sub(self.offset(after))
    }

    /// Returns the smallest index such that the entries after it, up to `to`, take at most `bytes`.
    pub(crate) fn retained_from(&self, to: u64, bytes: u64) -> u64 {
        let floor = self.offset(to).saturating_sub(bytes);
        if floor <= self.base_offset {
            return self.base.0;
        }
        self.first() + self.entries.partition_point(|slot| slot.end_offset < floor) as u64
    }

    fn offset(&self, index: u64) -> u64 {
        match index.checked_sub(self.first()) {
            None => self.base_offset,
            Some(_) if self.entries.is_empty() => self.base_offset,
            Some(at) => self.entries[(at as usize).min(self.entries.len() - 1)].end_offset,
        }
    }

    /// Returns the term of `index` if its entry is held or is the base.
    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.base.0 {
            return Some(self.base.1);
        }
        self.get(index).map(|entry| entry.term)
    }

    pub(crate) fn get(&self, index: u64) -> Option<&Entry> {
        let at = index.checked_sub(self.first())?;
        self.entries.get(at as usize).map(|slot| &slot.entry)
    }

    pub(crate) fn set_snapshot(&mut self, checkpoint: CheckpointHandle) -> Option<CheckpointHandle> {
        self.snapshot.replace(checkpoint)
    }

    /// Removes and returns the snapshot if the log no longer continues from it, or if it was created before tick
    /// `oldest`.
    pub(crate) fn take_expired_snapshot(&mut self, oldest: u64) -> Option<CheckpointHandle> {
        let base = self.pinned_after;
        self.snapshot
            .take_if(|checkpoint| checkpoint.applied.index < base || checkpoint.created_tick < oldest)
    }

    /// Checks that entries are numbered without gaps, terms never decrease, and offsets match the sizes.
    pub(crate) fn check(&self, current_term: u64) -> Result<(), InvariantViolation> {
        let (mut term, mut offset) = (self.base.1, self.base_offset);
        for (slot, index) in self.entries.iter().zip(self.first()..) {
            let entry = &slot.entry;
            offset += memory_bytes(entry);
            ensure!(
                entry.index == index
                    && (term..=current_term).contains(&entry.term)
                    && slot.end_offset == offset,
                "log in memory has entry {}/{} ending at {} where {index} of term {term} to {current_term} should end \
                 at {offset}",
                entry.term,
                entry.index,
                slot.end_offset
            );
            term = entry.term;
        }
        Ok(())
    }

    pub(crate) fn take_snapshot_requests(&mut self) -> Vec<u64> {
        std::mem::take(self.snapshot_requested_by.get_mut())
    }
}

/// Returns the approximate memory used by an entry.
fn memory_bytes(entry: &Entry) -> u64 {
    entry.data.len() as u64 + std::mem::size_of::<Slot>() as u64
}

pub(crate) fn to_raft(entry: &Entry) -> eraftpb::Entry {
    let mut out = eraftpb::Entry::default();
    out.set_entry_type(match entry.kind {
        change::CONF_CHANGE => EntryType::EntryConfChange,
        change::CONF_CHANGE_V2 => EntryType::EntryConfChangeV2,
        _ => EntryType::EntryNormal,
    });
    out.index = entry.index;
    out.term = entry.term;
    out.data = entry.data.clone();
    out
}

pub(crate) fn from_raft(entry: eraftpb::Entry) -> Entry {
    Entry {
        kind: entry.get_entry_type() as u8,
        index: entry.index,
        term: entry.term,
        data: entry.data,
    }
}

impl Storage for InMemoryLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        if low < self.first() {
            return match &self.lent {
                _ if low <= self.backlog.base() => Err(StorageError::Compacted.into()),
                Some((first, entries)) if *first == low => Ok(entries.iter().map(to_raft).collect()),
                _ => Err(StorageError::LogTemporarilyUnavailable.into()),
            };
        }
        if high > self.last() + 1 {
            return Err(StorageError::Unavailable.into());
        }
        let from = (low - self.first()) as usize;
        let to = (high - self.first()) as usize;
        let max_offset = max_size
            .into()
            .unwrap_or(u64::MAX)
            .saturating_add(self.offset(low - 1));
        let entries = self
            .entries
            .range(from..to)
            .enumerate()
            .take_while(|(at, slot)| *at == 0 || slot.end_offset <= max_offset)
            .map(|(_, slot)| to_raft(&slot.entry));
        Ok(entries.collect())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let term = self.term_of(index).or_else(|| self.backlog.term_of(index));
        term.ok_or_else(|| {
            if index < self.base.0 {
                StorageError::Compacted
            } else {
                StorageError::Unavailable
            }
            .into()
        })
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.backlog.base() + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<eraftpb::Snapshot> {
        // A member rejects a snapshot that was taken before it was added, so one made for another follower may be too
        // old.
        let usable = |checkpoint: &&CheckpointHandle| {
            checkpoint.applied.index >= request_index.max(self.pinned_after).max(1)
                && checkpoint.applied.configuration.contains(to)
        };
        let Some(checkpoint) = self.snapshot.as_ref().filter(usable) else {
            self.snapshot_requested_by.borrow_mut().push(to);
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        };
        let data = checkpoint.token.to_be_bytes().to_vec().into();
        let mut snapshot = eraftpb::Snapshot {
            data,
            ..eraftpb::Snapshot::default()
        };
        let metadata = snapshot.mut_metadata();
        metadata.index = checkpoint.applied.index;
        metadata.term = checkpoint.applied.term;
        metadata.set_conf_state(configuration::to_raft(&checkpoint.applied.configuration));
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry {
            kind: 0,
            index,
            term,
            data: vec![0; 100].into(),
        }
    }

    fn log(entries: std::ops::RangeInclusive<u64>) -> InMemoryLog {
        let entries: Vec<Entry> = entries.map(|index| entry(index, 1)).collect();
        InMemoryLog::new((entries[0].index - 1, 1), entries, RaftState::default())
    }

    #[test]
    fn append_replaces_conflicting_tail() {
        let mut log = log(1..=5);
        log.append(&[entry(3, 2), entry(4, 2)]);
        assert_eq!((log.first(), log.last()), (1, 4));
        assert_eq!(
            [log.term_of(2), log.term_of(3), log.term_of(5)],
            [Some(1), Some(2), None]
        );
    }

    #[test]
    fn compaction_keeps_the_term_before_the_first_entry() {
        let mut log = log(1..=5);
        log.compact(3);
        assert_eq!((log.first(), log.last()), (4, 5));
        assert_eq!([log.term_of(2), log.term_of(3)], [None, Some(1)]);
        log.compact(9);
        assert_eq!((log.first(), log.last()), (6, 5));
    }

    #[test]
    fn bytes_are_measured_across_compaction_and_reset() {
        let mut log = log(1..=10);
        let one = log.bytes(0, 1);
        assert_eq!(log.bytes(2, 7), 5 * one);
        log.compact(4);
        assert_eq!(log.bytes(0, 10), 6 * one);
        assert_eq!(log.retained_from(10, 2 * one), 8);
        assert_eq!(log.retained_from(10, 100 * one), 4);
        log.reset(20, 3);
        assert_eq!((log.bytes(0, 30), log.last()), (0, 20));
        log.append(&[entry(21, 3)]);
        assert_eq!(log.bytes(20, 21), one);
    }

    #[test]
    fn entries_respects_size_limit_but_returns_at_least_one() {
        let log = log(1..=5);
        let read = |max: u64| {
            log.entries(2, 6, max, GetEntriesContext::empty(false))
                .unwrap()
                .len()
        };
        assert_eq!([read(0), read(400), read(u64::MAX)], [1, 2, 4]);
    }

    #[test]
    fn entries_with_wrong_index_term_or_size_are_found() {
        let seeds: [fn(&mut InMemoryLog); 4] = [
            |log| log.entries[2].entry.index = 4,
            |log| log.entries[2].entry.term = 0,
            |log| log.entries[4].entry.term = 2,
            |log| log.entries[2].end_offset += 1,
        ];
        for seed in seeds {
            let mut log = log(1..=5);
            log.check(1).unwrap();
            seed(&mut log);
            log.check(1).unwrap_err();
        }
    }

    /// Runs in all builds.
    #[test]
    #[should_panic(expected = "entry 7 cannot follow the log in memory")]
    fn gap_between_entries_is_rejected() {
        log(1..=5).append(&[entry(7, 1)]);
    }
}

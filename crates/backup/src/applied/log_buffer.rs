//! The newest applied entries, in memory, until they are in the destination.

use crate::applied::backlog::Backlog;
use crate::applied::checksums::Checksums;
use crate::format::entry::{decode, encode};
use bytes::Bytes;
use std::collections::VecDeque;

/// Maximum size of a log segment in bytes.
pub(crate) const SEGMENT_BYTES_MAX: usize = 8 << 20;
/// Size at which a block is closed. Whole blocks are uploaded and released.
const BLOCK_BYTES: usize = 64 << 10;
/// A buffer of 64 MiB keeps a million checksums, in 4 MiB.
const BYTES_PER_CHECKSUM: usize = 64;
const CHECKSUMS_MIN: usize = 200;

/// Applied entries that the destination may still need. Holds at most `bytes_max` bytes: if the destination is slow or
/// unreachable, the oldest entries are dropped, and a new base snapshot must replace them.
///
/// Invariant: the entries of all blocks are consecutive.
pub struct LogBuffer {
    blocks: VecDeque<Block>,
    /// The newest entries.
    open: OpenBlock,
    bytes: usize,
    bytes_max: usize,
    /// Checksum of the log at the newest entry.
    link: u32,
    last: u64,
    time_ms: u64,
    pub(crate) checksums: Checksums,
    pub(crate) backlog: Backlog,
}

/// The block that is being filled; empty if it has no bytes.
#[derive(Default)]
struct OpenBlock {
    first: u64,
    revision: i64,
    bytes: Vec<u8>,
}

struct Block {
    first: u64,
    last: u64,
    revision: i64,
    time_ms: u64,
    /// Checksum of the log at the last entry.
    link: u32,
    bytes: Bytes,
}

/// Consecutive entries for one object.
#[derive(Clone, PartialEq, Debug)]
pub struct Segment {
    /// Index of the first entry.
    pub first: u64,
    /// Index of the last entry.
    pub last: u64,
    /// Revision of the store after the last entry, or later.
    pub revision: i64,
    /// Time of the last entry in milliseconds since 1970.
    pub time_ms: u64,
    /// Checksum of the log at the last entry.
    pub link: u32,
    /// Encoded entries.
    pub parts: Vec<Bytes>,
}

impl Segment {
    /// Returns the number of bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.parts.iter().map(Bytes::len).sum()
    }

    /// Removes the entries before `index`. The destination has them, possibly with other times.
    pub(crate) fn skip_to(&mut self, index: u64) {
        let Some(part) = self.parts.first_mut() else {
            return;
        };
        let mut at = 0;
        while self.first < index.min(self.last) && decode(part, &mut at).is_some() {
            self.first += 1;
        }
        *part = part.slice(at..);
    }
}

impl LogBuffer {
    /// Creates an empty buffer for at most `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> LogBuffer {
        LogBuffer {
            blocks: VecDeque::new(),
            open: OpenBlock::default(),
            bytes: 0,
            bytes_max,
            link: 0,
            last: 0,
            time_ms: 0,
            checksums: Checksums::new((bytes_max / BYTES_PER_CHECKSUM).max(CHECKSUMS_MIN)),
            backlog: Backlog::default(),
        }
    }

    /// Adds an applied entry. `revision` is that of the store after it, or later. Entries that do not follow the newest
    /// one replace all others, as after an installed snapshot.
    pub fn append(&mut self, index: u64, term: u64, command: Option<&[u8]>, revision: i64, time_ms: u64) {
        if index != self.last + 1 {
            self.blocks.clear();
            self.open = OpenBlock::default();
            (self.bytes, self.link) = (0, 0);
        }
        // Restores stop at the first entry after a time, so times must not decrease.
        self.time_ms = self.time_ms.max(time_ms);
        if self.open.bytes.is_empty() {
            self.open.first = index;
        }
        let before = self.open.bytes.len();
        encode(&mut self.open.bytes, index, term, self.time_ms, command);
        self.bytes += self.open.bytes.len() - before;
        self.open.revision = revision;
        self.link = state_machine::lineage::checksum(self.link, index, term, command);
        let oldest = self.blocks.front().map_or(self.open.first, |block| block.first);
        self.checksums
            .push((index, term), self.link, command.is_some(), oldest);
        self.last = index;
        if self.open.bytes.len() >= BLOCK_BYTES {
            self.close_block();
        }
        while self.bytes > self.bytes_max
            && let Some(block) = self.blocks.pop_front()
        {
            self.bytes -= block.bytes.len();
        }
    }

    /// Lets the next entries have this time, even if earlier ones have a later one. Claims put the times in order.
    pub(crate) fn follow_clock(&mut self, time_ms: u64) {
        self.time_ms = time_ms;
    }

    fn close_block(&mut self) {
        let open = std::mem::take(&mut self.open);
        if open.bytes.is_empty() {
            return;
        }
        self.blocks.push_back(Block {
            first: open.first,
            last: self.last,
            revision: open.revision,
            time_ms: self.time_ms,
            link: self.link,
            bytes: open.bytes.into(),
        });
    }

    /// Returns the index of the newest entry; 0 if there never was one.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Returns whether the buffer has all entries from `index` on, of which there may be none yet.
    pub(crate) fn reaches_back_to(&self, index: u64) -> bool {
        let first = match self.blocks.front() {
            Some(block) => block.first,
            None if self.open.bytes.is_empty() => self.last + 1,
            None => self.open.first,
        };
        first <= index && index <= self.last + 1
    }

    /// Returns entries from `from` on, about `bytes_max` bytes at most, or `None` if there are none. The first ones may
    /// be older than `from`. The caller checks `LogBuffer::reaches_back_to`.
    pub fn read(&mut self, from: u64, bytes_max: usize) -> Option<Segment> {
        self.close_block();
        let mut blocks = self.blocks.iter().skip_while(|block| block.last < from);
        let first = blocks.next()?;
        let mut segment = Segment {
            first: first.first,
            last: first.last,
            revision: first.revision,
            time_ms: first.time_ms,
            link: first.link,
            parts: vec![first.bytes.clone()],
        };
        let mut bytes = first.bytes.len();
        for block in blocks {
            bytes += block.bytes.len();
            if bytes > bytes_max {
                break;
            }
            segment.last = block.last;
            segment.revision = block.revision;
            segment.time_ms = block.time_ms;
            segment.link = block.link;
            segment.parts.push(block.bytes.clone());
        }
        Some(segment)
    }

    /// Returns the checksum of the log at `index`, if it is known and unique to this history.
    pub(crate) fn checksum(&self, index: u64) -> Option<u32> {
        self.checksums.at(index)
    }

    /// Releases the log up to `index`, which the destination has. Keeps the block with the entry at
    /// `index`, because another member needs its checksum to continue the log.
    pub(crate) fn release(&mut self, index: u64) {
        while self.blocks.front().is_some_and(|block| block.last < index)
            && let Some(block) = self.blocks.pop_front()
        {
            self.bytes -= block.bytes.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode_entries;

    fn filled(range: std::ops::RangeInclusive<u64>, bytes_max: usize) -> LogBuffer {
        let mut buffer = LogBuffer::new(bytes_max);
        for index in range {
            // Every tenth entry is that of an election.
            let command = vec![index as u8; 1000];
            let command = (index % 10 != 0).then_some(&command[..]);
            buffer.append(index, 3, command, index as i64 * 2, index * 100);
        }
        buffer
    }

    #[test]
    fn entries_are_read_once_in_segments() {
        let mut buffer = filled(5..=500, 1 << 20);
        let mut next = 5;
        while let Some(segment) = buffer.read(next, 100_000) {
            assert!(segment.bytes() <= 140_000 && segment.first <= next);
            let bytes: Bytes = segment.parts.concat().into();
            let entries = decode_entries("x", &bytes).unwrap();
            assert_eq!(
                (entries[0].index, entries.last().unwrap().index),
                (segment.first, segment.last)
            );
            assert_eq!(
                (segment.revision, segment.time_ms),
                (segment.last as i64 * 2, segment.last * 100)
            );
            next = segment.last + 1;
            buffer.release(segment.last);
        }
        assert_eq!(next, 501);
    }

    /// Fault: an unreachable destination fills the memory of the member, or the gap that it leaves is not noticed.
    #[test]
    fn a_full_buffer_drops_the_oldest_entries() {
        let mut buffer = filled(1..=10_000, 1 << 20);
        assert!(buffer.bytes <= 1 << 20);
        assert!(
            !buffer.reaches_back_to(1) && buffer.reaches_back_to(9_900) && buffer.reaches_back_to(10_001)
        );
        assert!(!buffer.reaches_back_to(10_002));
        assert!(buffer.read(1, usize::MAX).unwrap().first > 8_000);
    }

    #[test]
    fn a_jump_in_the_log_restarts_the_buffer() {
        let mut buffer = filled(1..=20, 1 << 20);
        buffer.append(100, 3, None, 7, 0);
        assert!(!buffer.reaches_back_to(20) && buffer.reaches_back_to(100));
        let segment = buffer.read(1, usize::MAX).unwrap();
        assert_eq!((segment.first, segment.last, segment.time_ms), (100, 100, 2000));
    }

    /// Fault: a member cannot continue the log of another, and uploads a needless base snapshot.
    #[test]
    fn checksums_do_not_depend_on_the_start_of_the_buffer() {
        let (mut one, two) = (filled(1..=300, 1 << 20), filled(95..=300, 1 << 20));
        one.release(90);
        for index in [101, 110, 200, 299, 300] {
            assert!(one.checksum(index).is_some());
            assert_eq!(one.checksum(index), two.checksum(index), "{index}");
        }
        assert_eq!(two.checksum(94), None);
        assert_ne!(one.checksum(110), one.checksum(120), "entries without a command");
    }
}

//! Retained segments: released segments whose files stay for followers that return.
//!
//! They can take gigabytes, so they are no longer part of the log. Recovery and verification do not read them, and they
//! need neither a file descriptor nor memory for each entry. Losing one costs a follower a snapshot, and nothing else.
//!
//! They are named like spare files, so an earlier release deletes them after a rollback. A leader indexes them on demand,
//! newest first, when a follower would otherwise need a snapshot. The running checksum proves that each file belongs to
//! this log.

use super::Segment;
use crate::RetentionBug;
use crate::frame::ChecksumSeed;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Weak};
use support::seeded_bugs::seeded_bug;

/// How many released segments to retain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RetentionLimit {
    /// Size of the retained files.
    pub bytes: u64,
    /// Number of newest entries that stay readable even if they need more than `bytes`.
    pub entries: u64,
    /// Space that the disk can spare. Takes precedence over the other fields.
    pub room_bytes: u64,
}

/// Returns the file name of a retained segment. Earlier versions take it for a spare file, and so free its space.
pub(crate) fn name(sequence: u64) -> String {
    format!("spare-{sequence:020}.tmp")
}

pub(crate) struct RetainedSegment {
    pub(crate) sequence: u64,
    pub(crate) bytes: u64,
    /// Alive at least until the file has its new name.
    pub(crate) open: Weak<Segment>,
    /// Its entries that were not replaced later. `None` after a start, until the file is read.
    pub(crate) entries: Option<Range<u64>>,
}

/// What a segment tells about the end of the previous one.
#[derive(Clone, Copy)]
pub(crate) struct Boundary {
    pub(crate) first_index: u64,
    pub(crate) seed: ChecksumSeed,
}

/// The retained segments, oldest first. Their numbers have no gaps, and the log continues the newest one.
#[derive(Default)]
pub(crate) struct Retained {
    segments: VecDeque<RetainedSegment>,
    bytes: u64,
    /// The beginning of the segment that follows the unread ones.
    pub(crate) boundary: Option<Boundary>,
    pub(crate) limit: RetentionLimit,
    /// Whether the owner of the log has set a limit.
    pub(crate) is_enabled: bool,
}

impl Retained {
    /// Takes over the files of an earlier process. They stay until the owner sets a limit.
    pub(crate) fn found(segments: VecDeque<RetainedSegment>, boundary: Boundary) -> Self {
        let bytes = segments.iter().map(|segment| segment.bytes).sum();
        Self {
            segments,
            bytes,
            boundary: Some(boundary),
            limit: RetentionLimit {
                bytes,
                entries: 0,
                room_bytes: bytes,
            },
            is_enabled: false,
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the index of the oldest entry, or 1 if that is unknown.
    pub(crate) fn first(&self) -> Option<u64> {
        let entries = &self.segments.front()?.entries;
        Some(entries.as_ref().map_or(1, |entries| entries.start))
    }

    pub(crate) fn contains(&self, sequence: u64) -> bool {
        let found = self.segments.binary_search_by_key(&sequence, |it| it.sequence);
        found.is_ok()
    }

    /// Returns the segment that is known to hold an entry.
    pub(crate) fn find(&self, index: u64) -> Option<&RetainedSegment> {
        let is_older = |segment: &RetainedSegment| segment.entries.as_ref().is_none_or(|it| it.end <= index);
        let segment = self.segments.get(self.segments.partition_point(is_older))?;
        segment.entries.as_ref()?.contains(&index).then_some(segment)
    }

    fn unread(&self) -> usize {
        self.segments.partition_point(|segment| segment.entries.is_none())
    }

    pub(crate) fn newest_unread(&mut self) -> Option<&mut RetainedSegment> {
        let position = self.unread().checked_sub(1)?;
        self.segments.get_mut(position)
    }

    /// Adds the next released segment. It may have only hard states, markers and replaced entries.
    pub(crate) fn push(&mut self, segment: &Arc<Segment>, bytes: u64, entries: Range<u64>) {
        self.bytes += bytes;
        self.segments.push_back(RetainedSegment {
            sequence: segment.sequence,
            bytes,
            open: Arc::downgrade(segment),
            entries: Some(entries),
        });
    }

    /// Drops all segments, and returns them.
    pub(crate) fn clear(&mut self) -> Vec<RetainedSegment> {
        self.bytes = 0;
        self.segments.drain(..).collect()
    }

    pub(crate) fn exceeds_room(&self) -> bool {
        self.bytes > self.limit.room_bytes
    }

    /// Drops the oldest segments beyond the limit, and returns them. `log` has the entries of the log itself.
    #[seeded_bug(RetentionBug::RoomIgnored, self.exceeds_room() => false)]
    pub(crate) fn trim(&mut self, log: Range<u64>) -> Vec<RetainedSegment> {
        let mut dropped = Vec::new();
        while (self.exceeds_room()
            || (self.bytes > self.limit.bytes && self.entries_after_oldest(&log) >= self.limit.entries))
            && let Some(oldest) = self.segments.pop_front()
        {
            self.bytes -= oldest.bytes;
            dropped.push(oldest);
        }
        dropped
    }

    /// Returns how many entries are known to follow the oldest segment.
    fn entries_after_oldest(&self, log: &Range<u64>) -> u64 {
        let next = self.segments.get(self.unread().max(1));
        let entries = next.and_then(|next| next.entries.as_ref()).unwrap_or(log);
        log.end.saturating_sub(entries.start)
    }
}

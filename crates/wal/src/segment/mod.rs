//! Segments, and the location of each entry in them.

pub(crate) mod header;
pub(crate) mod pool;
pub(crate) mod retained;

use crate::dir::File;
use crate::frame::ChecksumSeed;
use retained::Retained;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// Maximum size of a segment: offsets are stored in 32 bits.
pub(crate) const SEGMENT_BYTES_MAX: u64 = u32::MAX as u64;

/// A file of the log.
pub(crate) struct Segment {
    /// Number of the segment, one more than that of the previous one.
    pub(crate) sequence: u64,
    pub(crate) name: String,
    /// Seed of its header checksums; `None` if etcd wrote the segment.
    pub(crate) seed: Option<ChecksumSeed>,
    /// Offset from which etcd has continued a segment of ours, with frames in its own format.
    pub(crate) continued_by_etcd: OnceLock<u64>,
    pub(crate) file: Arc<dyn File>,
}

impl Segment {
    /// Returns the seed of the frame at `offset`; `None` if etcd wrote that frame.
    pub(crate) fn seed_at(&self, offset: u64) -> Option<ChecksumSeed> {
        let is_etcds = self.continued_by_etcd.get().is_some_and(|from| offset >= *from);
        self.seed.filter(|_| !is_etcds)
    }

    /// Returns whether etcd wrote the last frame.
    pub(crate) fn ends_with_etcd_frame(&self) -> bool {
        self.seed_at(u64::MAX).is_none()
    }
}

/// Returns the file name of a segment: its number, and the expected index of its first new entry.
pub(crate) fn name(sequence: u64, index: u64) -> String {
    format!("{sequence:016x}-{index:016x}.wal")
}

/// Returns whether a file is a segment. Other files in the directory of a log may be the operator's.
pub fn is_segment_name(name: &str) -> bool {
    parse_name(name).is_some()
}

/// Returns the index in the name of a segment. All earlier segments together end before it.
pub(crate) fn first_index(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_suffix(".wal")?.split_once('-')?.1, 16).ok()
}

/// Returns the segment number in a file name, or `None` if it is not a segment.
pub(crate) fn parse_name(name: &str) -> Option<u64> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    let number = |digits: &str| {
        let hex = digits.len() == 16
            && digits
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        hex.then(|| u64::from_str_radix(digits, 16).ok())?
    };
    number(index)?;
    number(sequence)
}

/// The segments of the log and the locations of the entries in them. Invariants, see [`Index::check_invariants`]:
///
/// * There is at least one segment; their numbers have no gaps.
/// * `locations[i]` belongs to entry `first + i`. Locations increase with the index, because overwritten entries are
///   removed.
/// * No segment holds an entry beyond its `max_index`. It would be released too early.
pub(crate) struct Index {
    segments: VecDeque<IndexedSegment>,
    first: u64,
    locations: VecDeque<EntryLocation>,
    /// Index of a marker from before the first election. The data of a restore begins there, and no entry has it.
    pub(crate) restored_at: u64,
    /// Number of the segment in which a snapshot last replaced the log.
    reset_sequence: u64,
    /// Under the same lock, so that a reader always finds a segment that moves there.
    pub(crate) retained: Retained,
}

struct IndexedSegment {
    segment: Arc<Segment>,
    /// Highest index of all entries ever written to it.
    max_index: u64,
}

/// Location of an entry. Eight bytes, since there is one for each entry; the low half of the segment number is enough
/// to find the segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct EntryLocation {
    sequence: u32,
    offset: u32,
}

impl Index {
    /// Creates an index without entries. The next entry has index `first`.
    pub(crate) fn new(first: u64) -> Self {
        Self {
            segments: VecDeque::new(),
            first,
            locations: VecDeque::new(),
            restored_at: 0,
            reset_sequence: 0,
            retained: Retained::default(),
        }
    }

    /// Returns the highest index whose release leaves `count` segments.
    pub(crate) fn end_before_newest(&self, count: usize) -> u64 {
        let oldest_kept = self.segments.get(self.segments.len().saturating_sub(count));
        oldest_kept.map_or(u64::MAX, |segment| segment.max_index.saturating_sub(1))
    }

    /// Returns the number of segments.
    pub(crate) fn segments(&self) -> usize {
        self.segments.len()
    }

    /// Returns the segments, oldest first.
    pub(crate) fn all_segments(&self) -> Vec<Arc<Segment>> {
        self.segments
            .iter()
            .map(|indexed| indexed.segment.clone())
            .collect()
    }

    /// Returns the segment that is being written.
    pub(crate) fn tail(&self) -> Option<&Arc<Segment>> {
        self.segments.back().map(|indexed| &indexed.segment)
    }

    /// Returns the index of the oldest entry, or of the next one if there is none.
    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    /// Returns the index after the newest entry.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.locations.len() as u64
    }

    /// Adds a segment, which becomes the tail.
    pub(crate) fn push_segment(&mut self, segment: Arc<Segment>) {
        self.segments.push_back(IndexedSegment {
            segment,
            max_index: 0,
        });
    }

    /// Adds an entry that was written to the tail at `offset`. Removes existing entries from `index` on.
    pub(crate) fn push_entry(&mut self, index: u64, offset: u64) {
        if self.locations.is_empty() || index < self.first || index > self.end() {
            self.forget_entries(index);
        }
        self.locations.truncate((index - self.first) as usize);
        let tail = self.segments.back_mut().expect("a log has at least one segment");
        tail.max_index = tail.max_index.max(index);
        // Recovery and the write before this keep segments below 4 GiB.
        debug_assert!(offset <= SEGMENT_BYTES_MAX);
        self.locations.push_back(EntryLocation {
            sequence: tail.segment.sequence as u32,
            offset: offset as u32,
        });
    }

    /// Checks the invariants of this type.
    ///
    /// # Panics
    ///
    /// Panics if one is violated.
    pub(crate) fn check_invariants(&self) {
        let sequences = || self.segments.iter().map(|indexed| indexed.segment.sequence);
        assert!(!self.segments.is_empty(), "the log has no segment");
        assert!(
            sequences().is_sorted_by(|one, next| one + 1 == *next),
            "segment numbers have a gap: {:?}",
            sequences().collect::<Vec<_>>()
        );
        let mut before = None;
        for (location, entry) in self.locations.iter().zip(self.first..) {
            let position = self.position_of(*location);
            let max_index = self.segments.get(position).map(|indexed| indexed.max_index);
            assert!(
                max_index.is_some_and(|max| entry <= max),
                "entry {entry} is at {location:?}, but that segment ends with {max_index:?}"
            );
            assert!(
                before < Some((position, location.offset)),
                "entry {entry} at {location:?} is not after the previous entry"
            );
            before = Some((position, location.offset));
        }
    }

    /// Removes all entries. The next one has index `next`.
    fn forget_entries(&mut self, next: u64) {
        self.locations.clear();
        self.first = next;
    }

    /// Removes all entries, because a snapshot at `index` replaces the log from the tail on.
    pub(crate) fn reset(&mut self, index: u64) {
        self.forget_entries(index + 1);
        self.reset_sequence = self.tail().map_or(0, |tail| tail.sequence);
    }

    /// Returns whether the log continues the entries of a segment. In etcd's segments, a snapshot can be anywhere.
    #[support::seeded_bugs::seeded_bug(crate::RetentionBug::GapIgnored, self.reset_sequence => 0)]
    pub(crate) fn continues(&self, segment: &Segment) -> bool {
        segment.sequence >= self.reset_sequence && !segment.ends_with_etcd_frame()
    }

    /// Returns the segments, oldest first, each with its entries that were not replaced later.
    pub(crate) fn segments_with_entries(&self) -> impl Iterator<Item = (Arc<Segment>, Range<u64>)> {
        let start = move |position| {
            self.first
                + self
                    .locations
                    .partition_point(|it| self.position_of(*it) < position) as u64
        };
        let segments = self.segments.iter().enumerate();
        segments.map(move |(at, indexed)| (indexed.segment.clone(), start(at)..start(at + 1)))
    }

    /// Returns the segments that [`Index::release`] would remove, with their entries.
    pub(crate) fn releasable(&self, index: u64) -> Vec<(Arc<Segment>, Range<u64>)> {
        self.segments_with_entries()
            .take(self.count_up_to(index))
            .collect()
    }

    fn count_up_to(&self, index: u64) -> usize {
        let before_tail = self.segments.iter().take(self.segments.len().saturating_sub(1));
        before_tail
            .take_while(|indexed| indexed.max_index <= index)
            .count()
    }

    /// Drops the retained segments beyond their limit, and returns them.
    pub(crate) fn trim_retained(&mut self) -> Vec<retained::RetainedSegment> {
        let entries = self.first..self.end();
        self.retained.trim(entries)
    }

    /// Removes and returns the oldest segments that hold only entries up to `index`, but never the tail.
    pub(crate) fn release(&mut self, index: u64) -> Vec<Arc<Segment>> {
        let count = self.count_up_to(index);
        let released = self
            .segments
            .drain(..count)
            .map(|indexed| indexed.segment)
            .collect();
        while self
            .locations
            .front()
            .is_some_and(|location| self.segment_of(*location).is_none())
        {
            self.locations.pop_front();
            self.first += 1;
        }
        released
    }

    /// Returns the segment and offset of entry `index`.
    pub(crate) fn find(&self, index: u64) -> Option<(Arc<Segment>, u64)> {
        let location = *self
            .locations
            .get(usize::try_from(index.checked_sub(self.first)?).ok()?)?;
        Some((self.segment_of(location)?.clone(), location.offset.into()))
    }

    fn segment_of(&self, location: EntryLocation) -> Option<&Arc<Segment>> {
        let indexed = self.segments.get(self.position_of(location))?;
        Some(&indexed.segment)
    }

    /// Returns the position in `segments` of the segment that a location refers to.
    fn position_of(&self, location: EntryLocation) -> usize {
        let first = self
            .segments
            .front()
            .map_or(0, |indexed| indexed.segment.sequence as u32);
        location.sequence.wrapping_sub(first) as usize
    }

    /// Seeds a violation: all segments seem to hold only old entries.
    #[cfg(test)]
    pub(crate) fn forget_max_indices(&mut self) {
        self.segments.iter_mut().for_each(|indexed| indexed.max_index = 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Dir;

    #[test]
    fn names_have_etcds_format() {
        assert_eq!(name(1, 0x2a), "0000000000000001-000000000000002a.wal");
        assert_eq!(parse_name("0000000000000001-000000000000002a.wal"), Some(1));
        for other in [
            "1-2.wal",
            "0000000000000001-000000000000002a.tmp",
            "spare-1.tmp",
            "",
            "-.wal",
        ] {
            assert_eq!(parse_name(other), None, "{other}");
        }
        assert_eq!(parse_name("+000000000000001-000000000000002a.wal"), None);
    }

    /// Returns an index of segments 7 to 9 with entries 10 to 15, two in each segment.
    fn index() -> Index {
        let mut index = Index::new(10);
        for sequence in 7..10 {
            index.push_segment(Arc::new(Segment {
                continued_by_etcd: OnceLock::new(),
                sequence,
                name: String::new(),
                seed: None,
                file: crate::MemoryDir::new().create("a").expect("create"),
            }));
            index.push_entry(index.end(), 100);
            index.push_entry(index.end(), 200);
        }
        index.check_invariants();
        index
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut Index));
        let seeds: &[Seed] = &[
            ("no segment", |index| index.segments.clear()),
            ("have a gap", |index| drop(index.segments.remove(1))),
            ("entry 12 is at", |index| index.segments[1].max_index = 11),
            ("entry 10 is at", |index| index.locations[0].sequence = 6),
            ("entry 13 at", |index| index.locations[3].offset = 100),
            ("entry 11 at", |index| index.locations.swap(0, 1)),
        ];
        for (expected, seed) in seeds {
            let mut index = index();
            seed(&mut index);
            let check = std::panic::AssertUnwindSafe(|| index.check_invariants());
            let panic = std::panic::catch_unwind(check).expect_err(expected);
            let found = panic
                .downcast_ref::<String>()
                .cloned()
                .or_else(|| panic.downcast_ref::<&str>().map(|text| text.to_string()));
            assert!(
                found.as_ref().is_some_and(|found| found.contains(expected)),
                "{expected}: {found:?}"
            );
        }
    }
}

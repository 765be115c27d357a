//! Reads the log together with its retained segments.

use super::{ENTRIES_MAX, Reader, Window, read};
use crate::dir::Dir;
use crate::error::read_with_retry;
use crate::frame::{ALIGN, ChecksumSeed, Frame, RecordType};
use crate::record::EntryView;
use crate::segment::Segment;
use crate::segment::retained::{self, Boundary, RetentionLimit};
use crate::{Entry, Error, Result, RetentionBug};
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock, Weak};
use support::seeded_bugs::seeded_bug;

/// Number of cached entry offsets, which take 4 MiB. Each follower that catches up needs those of one segment.
const CACHED_OFFSETS_MAX: usize = 1 << 20;

/// More than the first frame of a segment.
const FIRST_FRAME_BYTES: usize = 128;

impl Reader {
    /// Sets how many released segments the log retains; `None` for none.
    #[doc(hidden)]
    pub fn set_retention(&self, limit: Option<RetentionLimit>) {
        let retained = &mut self.index.write().retained;
        retained.is_enabled = limit.is_some();
        retained.limit = limit.unwrap_or_default();
    }

    /// Returns the size of the retained segments.
    #[doc(hidden)]
    pub fn retained_bytes(&self) -> u64 {
        self.index.read().retained.bytes()
    }

    /// Returns whether [`Wal::trim_retained`](crate::Wal::trim_retained) is due.
    #[doc(hidden)]
    pub fn retains_too_much(&self) -> bool {
        self.index.read().retained.exceeds_room()
    }

    /// Returns the index up to which the entries are known to be gone; `None` without a retention limit.
    #[doc(hidden)]
    pub fn retained_after(&self) -> Option<u64> {
        let index = self.index.read();
        let first = index.retained.first().unwrap_or(index.first());
        index.retained.is_enabled.then_some(first.saturating_sub(1))
    }
}

/// Reads entries of an open log and of its retained segments.
pub struct RetainedReader {
    log: Reader,
    /// Weak, because the directory holds the lock of the log.
    dir: Weak<dyn Dir>,
    /// Least recently used first.
    layouts: VecDeque<Layout>,
}

/// The locations of the entries in a retained segment.
struct Layout {
    sequence: u64,
    /// `u64::MAX` if the segment has no entries.
    first: u64,
    offsets: Vec<u32>,
    /// The seed of a segment that continues this one.
    next_seed: ChecksumSeed,
}

impl RetainedReader {
    pub(crate) fn new(log: Reader, dir: Weak<dyn Dir>) -> Self {
        let layouts = VecDeque::new();
        Self { log, dir, layouts }
    }

    /// Like [`Reader::entries`]. The segments of an earlier process must first be found with
    /// [`start_of`](Self::start_of).
    pub fn entries(&mut self, from: u64, to: u64, bytes_max: u64) -> Result<Vec<Entry>> {
        match self.log.entries(from, to, bytes_max) {
            Err(Error::Released(_)) => {}
            result => return result,
        }
        match self.retained_entries(from, to, bytes_max) {
            // The file may have been removed or reused in the meantime.
            Err(_) if self.log.index.read().retained.find(from).is_none() => Err(Error::Released(from)),
            result => result,
        }
    }

    /// Returns the first index of the log or the retained segment that holds entry `index`. Reads the segments of an
    /// earlier process as far back as necessary.
    #[seeded_bug(RetentionBug::ForeignSegmentUsed, layout.next_seed == next.seed => true)]
    #[seeded_bug(RetentionBug::ReplacedTailServed, Some(first..next.first_index) => Some(first..end))]
    pub fn start_of(&mut self, index: u64) -> Result<u64> {
        loop {
            let mut log = self.log.index.write();
            if index >= log.first() {
                return Ok(log.first());
            }
            if let Some(entries) = log.retained.find(index).and_then(|it| it.entries.as_ref()) {
                return Ok(entries.start);
            }
            let unread = log.retained.newest_unread().map(|unread| unread.sequence);
            let (sequence, next) = unread.zip(log.retained.boundary).ok_or(Error::Released(index))?;
            drop(log);

            let segment = self.open(sequence)?;
            let layout = self.layout(&segment)?;
            let (first, end) = (layout.first.min(next.first_index), layout.end());
            // A directory that was copied over another one can have incomplete files, and those of another log.
            let continues = layout.next_seed == next.seed && next.first_index <= end;
            let Some(seed) = segment.seed.filter(|_| continues) else {
                return Err(Error::corrupt(
                    &segment.name,
                    0,
                    "the next segment does not continue it",
                ));
            };
            let retained = &mut self.log.index.write().retained;
            if let Some(unread) = retained.newest_unread().filter(|it| it.sequence == sequence) {
                unread.entries = Some(first..next.first_index);
                retained.boundary = Some(Boundary {
                    first_index: first,
                    seed,
                });
            }
        }
    }

    fn retained_entries(&mut self, from: u64, to: u64, bytes_max: u64) -> Result<Vec<Entry>> {
        let found = {
            let log = self.log.index.read();
            let found = log.retained.find(from);
            found.and_then(|it| Some((it.sequence, it.open.upgrade(), it.entries.as_ref()?.end)))
        };
        let (sequence, open, end) = found.ok_or(Error::Released(from))?;
        let segment = open.map_or_else(|| self.open(sequence), Ok)?;
        let layout = self.layout(&segment)?;
        if from < layout.first || end > layout.end() {
            return Err(Error::corrupt(&segment.name, 0, "entries are missing"));
        }
        let (before, wanted) = layout.offsets.split_at((from - layout.first) as usize);
        let count = to.min(end).saturating_sub(from).clamp(1, ENTRIES_MAX);
        let offsets: Vec<u64> = wanted[..count as usize].iter().copied().map(u64::from).collect();
        let start = before.last().copied().map_or(0, u64::from);
        read(&segment, start, &offsets, from, bytes_max)
    }

    fn open(&self, sequence: u64) -> Result<Arc<Segment>> {
        let name = retained::name(sequence);
        let dir = self.dir.upgrade().ok_or(Error::Released(0))?;
        let file = read_with_retry(&name, 0, || dir.open(&name))?;
        let mut head = [0; FIRST_FRAME_BYTES];
        read_with_retry(&name, 0, || file.read_at(&mut head, 0))?;
        let Ok(first) = Frame::parse(&head) else {
            return Err(Error::corrupt(
                name,
                0,
                "the first record is not a checksum record",
            ));
        };
        Ok(Arc::new(Segment {
            sequence,
            name,
            seed: Some(ChecksumSeed::new(sequence, first.crc)),
            continued_by_etcd: OnceLock::new(),
            file,
        }))
    }

    fn layout(&mut self, segment: &Segment) -> Result<&Layout> {
        let cached = self.layouts.iter().position(|it| it.sequence == segment.sequence);
        let cached = cached.and_then(|position| self.layouts.remove(position));
        let layout = cached.map_or_else(|| Layout::scan(segment), Ok)?;
        let mut offsets: usize = self.layouts.iter().map(|it| it.offsets.capacity()).sum();
        while offsets + layout.offsets.capacity() > CACHED_OFFSETS_MAX
            && let Some(oldest) = self.layouts.pop_front()
        {
            offsets -= oldest.offsets.capacity();
        }
        self.layouts.push_back(layout);
        Ok(&self.layouts[self.layouts.len() - 1])
    }
}

impl Layout {
    /// Reads a whole segment, and compares its checksums.
    #[seeded_bug(RetentionBug::ReplacedEntriesServed, offsets.truncate(..) => if position < offsets.len() as u64 { continue })]
    fn scan(segment: &Segment) -> Result<Layout> {
        let mut window = Window::new(segment, 0)?;
        let (mut first, mut offsets) = (u64::MAX, Vec::new());
        let (mut next, mut running_crc) = (0, None);
        while window.slice(next, ALIGN)?.iter().any(|byte| *byte != 0) {
            let at = next;
            let frame = window.frame(at, &mut running_crc)?;
            next += frame.bytes as u64;
            if frame.kind != RecordType::Entry {
                continue;
            }
            let corrupt = |reason| Error::corrupt(&segment.name, at, reason);
            let entry = EntryView::decode(frame.data).ok_or_else(|| corrupt("an entry cannot be decoded"))?;
            first = first.min(entry.index);
            let position = entry.index - first;
            if position > offsets.len() as u64 {
                return Err(corrupt("entries are missing"));
            }
            offsets.truncate(position as usize);
            offsets.push(u32::try_from(at).map_err(|_| corrupt("the file is too large"))?);
        }
        Ok(Layout {
            sequence: segment.sequence,
            first,
            offsets,
            next_seed: ChecksumSeed::new(segment.sequence + 1, running_crc.unwrap_or_default()),
        })
    }

    fn end(&self) -> u64 {
        self.first.saturating_add(self.offsets.len() as u64)
    }
}

//! Reads entries while the log is being written.

pub(crate) mod retained;
mod verify;

use crate::error::read_with_retry;
use crate::frame::{ALIGN, Frame, RecordType};
use crate::record::EntryView;
use crate::segment::{Index, Segment};
use crate::{Entry, Error, Result};
use parking_lot::RwLock;
use std::sync::Arc;

/// Maximum number of entries returned by one call. Limits the time under the lock.
const ENTRIES_MAX: u64 = 16 << 10;

/// Minimum number of bytes to read from the file at once.
const WINDOW_BYTES: usize = 128 << 10;

/// Reads entries of an open log, from any thread. Cheap to clone.
#[derive(Clone)]
pub struct Reader {
    index: Arc<RwLock<Index>>,
}

impl Reader {
    pub(crate) fn new(index: Arc<RwLock<Index>>) -> Self {
        Self { index }
    }

    /// Returns entries of `from..to`: at least one, and more while their data has at most `bytes_max` bytes in total.
    /// May return fewer, for example at the end of a segment.
    ///
    /// Returns [`Error::Released`] if entry `from` does not exist, or no longer.
    pub fn entries(&self, from: u64, to: u64, bytes_max: u64) -> Result<Vec<Entry>> {
        let Some((segment, start, offsets)) = self.locate(from, to) else {
            return Err(Error::Released(from));
        };
        let result = read(&segment, start, &offsets, from, bytes_max);
        match result {
            // The file may have been recycled for another segment in the meantime. Then it is not corrupt.
            Err(Error::Corrupt { .. }) if !self.is_at(from, &segment, offsets[0]) => {
                Err(Error::Released(from))
            }
            result => result,
        }
    }

    /// Returns the segment of entry `from`, the offset at which to start reading, and the offsets of the entries
    /// `from..to` that are in the same segment.
    fn locate(&self, from: u64, to: u64) -> Option<(Arc<Segment>, u64, Vec<u64>)> {
        let index = self.index.read();
        let (segment, offset) = index.find(from)?;
        // An entry's CRC continues that of the previous record, so reading starts at the previous entry.
        let start = match from.checked_sub(1).and_then(|before| index.find(before)) {
            Some((before, start)) if before.sequence == segment.sequence => start,
            _ => 0,
        };
        let mut offsets = vec![offset];
        for entry in from + 1..to.min(index.end()).min(from + ENTRIES_MAX) {
            match index.find(entry) {
                Some((next, offset)) if next.sequence == segment.sequence => offsets.push(offset),
                _ => break,
            }
        }
        Some((segment, start, offsets))
    }

    fn is_at(&self, entry: u64, segment: &Segment, offset: u64) -> bool {
        let index = self.index.read();
        index
            .find(entry)
            .is_some_and(|(now, at)| now.sequence == segment.sequence && at == offset)
    }
}

fn read(segment: &Segment, start: u64, offsets: &[u64], first: u64, bytes_max: u64) -> Result<Vec<Entry>> {
    let mut window = Window::new(segment, start)?;
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut at = start;
    let mut running_crc = None;
    while entries.len() < offsets.len() {
        let frame = window.frame(at, &mut running_crc)?;
        // The records in between are hard states, markers, and entries that were overwritten later.
        if at == offsets[entries.len()] {
            let entry = (frame.kind == RecordType::Entry)
                .then(|| EntryView::decode(frame.data))
                .flatten();
            let Some(entry) = entry.filter(|entry| entry.index == first + entries.len() as u64) else {
                return Err(Error::corrupt(
                    &segment.name,
                    at,
                    "found another record than the entry written here",
                ));
            };
            bytes += entry.data.len() as u64;
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry.to_entry());
        }
        at += frame.bytes as u64;
    }
    Ok(entries)
}

/// A part of the file that is held in memory.
struct Window<'a> {
    segment: &'a Segment,
    file_bytes: u64,
    start: u64,
    bytes: Vec<u8>,
}

impl<'a> Window<'a> {
    fn new(segment: &'a Segment, start: u64) -> Result<Window<'a>> {
        Ok(Window {
            segment,
            file_bytes: read_with_retry(&segment.name, 0, || segment.file.size())?,
            start,
            bytes: Vec::new(),
        })
    }

    /// Returns the frame at `at` if its checksums match, and advances `running_crc`.
    fn frame(&mut self, at: u64, running_crc: &mut Option<u32>) -> Result<Frame<'_>> {
        let length = self.slice(at, ALIGN)?.try_into().map_or(0, u64::from_le_bytes);
        // The low seven bytes are the length of the record. Its padding is shorter than the length field.
        let record = length & ((1 << 56) - 1);
        let bytes = record
            .saturating_add(2 * ALIGN as u64)
            .min(self.file_bytes.saturating_sub(at));
        let segment = self.segment;
        let corrupt = |reason| Error::corrupt(&segment.name, at, reason);
        let frame = Frame::parse(self.slice(at, bytes as usize)?);
        let frame = frame.map_err(|_| corrupt("no record found where one was written"))?;
        if !frame.is_valid(segment.seed_at(at), at, *running_crc) {
            return Err(corrupt("a record does not match its checksum"));
        }
        *running_crc = Some(frame.crc);
        Ok(frame)
    }

    /// Returns `bytes` bytes starting at `at`, or fewer at the end of the file.
    fn slice(&mut self, at: u64, bytes: usize) -> Result<&[u8]> {
        let within = at >= self.start && at + bytes as u64 <= self.start + self.bytes.len() as u64;
        if !within {
            self.start = at;
            self.bytes.resize(bytes.max(WINDOW_BYTES), 0);
            let Segment { name, file, .. } = self.segment;
            let read = read_with_retry(name, at, || file.read_at(&mut self.bytes, at))?;
            self.bytes.truncate(read);
        }
        let from = (at - self.start) as usize;
        let to = (from + bytes).min(self.bytes.len());
        Ok(&self.bytes[from.min(to)..to])
    }
}

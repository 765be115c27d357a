//! Counts the keys of a range at any revision, without a scan where possible.

use crate::count_index::Chunk;
use crate::format::LogRow;
use crate::kv::Fields;
use crate::reader::{Bounds, Order, Reader};
use crate::{Error, Result};
use model::{EventKind, KeyRange, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow};
use storage::ColumnFamily;

/// Returns the number of keys in `range` that are live at the readable `revision`.
pub(crate) fn count(reader: &Reader<'_>, range: &KeyRange, revision: Revision) -> Result<u64> {
    if let KeyRange::Single(key) = range {
        return Ok(reader.get_at(key, revision)?.is_some().into());
    }
    let newest = count_newest(reader, range)?;
    if revision >= reader.revision {
        return Ok(newest);
    }
    // Either undo all changes since `revision`, or scan the range. A revision has one change or more, and a key one row
    // in the scan, so the smaller number indicates the cheaper way. Uncommitted changes are not in the log yet.
    let changes = (reader.revision.0 - revision.0) as u64;
    if reader.overlay.is_none() && changes <= newest {
        count_by_rollback(reader, range, revision, newest)
    } else {
        scan(reader, range.bounds(), revision)
    }
}

/// Counter of the keys that a range scan passes, from which it derives the number of keys in the range.
pub(crate) struct RangeCounter {
    passed: u64,
    /// First chunk of a scan at the newest revision. Counting would have to scan the rest of this chunk too, and most
    /// responses need these keys anyway.
    first_chunk: Option<Chunk>,
    passed_in_first: u64,
}

impl RangeCounter {
    pub fn new(reader: &Reader<'_>, range: &KeyRange, revision: Revision, order: Order) -> RangeCounter {
        let newest = revision >= reader.revision && order == Order::Ascending;
        RangeCounter {
            passed: 0,
            first_chunk: newest.then(|| reader.counts.chunk(range.start())),
            passed_in_first: 0,
        }
    }

    pub fn pass(&mut self, key: &[u8]) {
        self.passed += 1;
        if self.is_in_first_chunk(key) {
            self.passed_in_first = self.passed;
        }
    }

    /// Returns whether scanning beyond `key` would not help [`RangeCounter::total`].
    pub fn can_stop(&self, key: &[u8]) -> bool {
        self.first_chunk.is_none() || !self.is_in_first_chunk(key)
    }

    pub fn passed(&self) -> u64 {
        self.passed
    }

    /// Returns the number of keys in the range after a scan that stopped early; `None` if they must be counted.
    pub fn total(&self, reader: &Reader<'_>, range: &KeyRange) -> Result<Option<u64>> {
        let Some(first_chunk) = &self.first_chunk else {
            return Ok(None);
        };
        let after = before_end(reader, range)?.checked_sub(first_chunk.before + first_chunk.count);
        let after =
            after.ok_or_else(|| Error::Corrupt("key count index does not match the stored keys".into()))?;
        Ok(Some(self.passed_in_first + after))
    }

    fn is_in_first_chunk(&self, key: &[u8]) -> bool {
        let end = self.first_chunk.as_ref().map(|chunk| &chunk.end);
        end.is_some_and(|end| end.as_ref().is_none_or(|end| key < end))
    }
}

fn count_newest(reader: &Reader<'_>, range: &KeyRange) -> Result<u64> {
    if range.is_empty() {
        return Ok(0);
    }
    let first_chunk = reader.counts.chunk(range.start());
    if let KeyRange::Interval(_, end) = range
        && first_chunk.end.as_ref().is_none_or(|chunk_end| end <= chunk_end)
    {
        return if first_chunk.count == 0 {
            Ok(0)
        } else {
            scan(reader, range.bounds(), reader.revision)
        };
    }
    let before_start = before(reader, range.start())?;
    before_end(reader, range)?
        .checked_sub(before_start)
        .ok_or_else(|| Error::Corrupt("key count index does not match the stored keys".into()))
}

/// Returns the number of live keys below the end of the range.
fn before_end(reader: &Reader<'_>, range: &KeyRange) -> Result<u64> {
    match range {
        KeyRange::Interval(_, end) => before(reader, end),
        KeyRange::Single(_) | KeyRange::From(_) => Ok(reader.counts.total()),
    }
}

/// Returns the number of live keys below `key`.
fn before(reader: &Reader<'_>, key: &[u8]) -> Result<u64> {
    let chunk = reader.counts.chunk(key);
    if chunk.count == 0 || chunk.fence == key {
        return Ok(chunk.before);
    }
    let bounds = (Bound::Included(&chunk.fence[..]), Bound::Excluded(key));
    Ok(chunk.before + scan(reader, bounds, reader.revision)?)
}

fn scan(reader: &Reader<'_>, bounds: Bounds<'_>, revision: Revision) -> Result<u64> {
    let mut count = 0;
    reader.visit(bounds, Order::Ascending, revision, |_, _| {
        count += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(count)
}

/// Counts by undoing the changes since `revision`: keys created since did not exist, keys deleted since did.
fn count_by_rollback(reader: &Reader<'_>, range: &KeyRange, revision: Revision, newest: u64) -> Result<u64> {
    let from = RevisionKey {
        main: revision.next(),
        sub: 0,
    }
    .encode();
    let mut cursor = reader
        .snapshot
        .scan(ColumnFamily::Log, (Bound::Included(&from), Bound::Unbounded))?;
    // Cannot overflow: bounded by the number of rows.
    let mut delta = 0i64;
    while let Some((_, value)) = cursor.next()? {
        let row = LogRow::parse(value)?.row;
        let fields = Fields::parse(row.kv)?;
        if range.contains(fields.key) {
            match row.kind {
                EventKind::Delete => delta += 1,
                EventKind::Put if fields.version == 1 => delta -= 1,
                EventKind::Put => {}
            }
        }
    }
    newest
        .checked_add_signed(delta)
        .ok_or_else(|| Error::Corrupt("key count index does not match the log".into()))
}

//! Counts the keys of a range at any revision, without a scan where possible.

use super::index::{Chunk, KeyCountIndex};
use crate::format::kv::Fields;
use crate::format::{LogRow, Row, first_key_of};
use crate::history::chains::KeyHistory;
use crate::read::reader::Reader;
use crate::read::version::{Bounds, Order};
use crate::{Error, Result};
use model::{EventKind, KeyRange, Revision};
use std::ops::{Bound, ControlFlow};
use storage::ColumnFamily;

impl Reader<'_> {
    /// Executes [`Read::count`](crate::Read::count).
    pub(crate) fn count(&self, range: &KeyRange, revision: i64) -> Result<u64> {
        count(self, range, self.resolve_revision(revision)?)
    }
}

/// Returns the number of keys in `range` that are live at the readable `revision`.
pub(crate) fn count(reader: &Reader<'_>, range: &KeyRange, revision: Revision) -> Result<u64> {
    if let KeyRange::Single(key) = range {
        return Ok(reader.get_at(key, revision)?.is_some().into());
    }
    if range.is_empty() {
        return Ok(0);
    }
    if revision >= reader.revision {
        return count_indexed(&Base::newest(reader), range);
    }
    let loaded = reader.history_index.counts_at_or_after(revision);
    let recorded = reader.count_history.at_or_after(revision);
    let base = match loaded.as_ref().or(recorded) {
        Some(copy) => Base {
            reader,
            counts: &copy.counts,
            revision: copy.revision,
        },
        // Uncommitted changes are not in the log yet.
        None if reader.overlay.is_some() => return scan(reader, range.bounds(), revision),
        None => Base::newest(reader),
    };
    // Either undo the changes between `revision` and the base, or scan the range. A revision has one change or many, and
    // a scan may need the history, so each way gives up when the other one has become cheaper.
    let revisions = (base.revision.0 - revision.0) as u64;
    let changes_max = base.counts.count_max(range) / KEYS_PER_CHANGE;
    if revisions <= changes_max
        && let Some(count) = count_by_rollback(&base, range, revision, changes_max)?
    {
        return Ok(count);
    }
    let reads_max = revisions.max(changes_max) / CHANGES_PER_READ;
    if let Some(count) = count_by_scan(reader, range.bounds(), revision, reads_max)? {
        return Ok(count);
    }
    Ok(count_by_rollback(&base, range, revision, u64::MAX)?.unwrap_or_default())
}

/// A count index, and the readable revision at which it is exact.
struct Base<'a> {
    reader: &'a Reader<'a>,
    counts: &'a KeyCountIndex,
    revision: Revision,
}

impl<'a> Base<'a> {
    fn newest(reader: &'a Reader<'a>) -> Base<'a> {
        Base {
            reader,
            counts: reader.counts,
            revision: reader.revision,
        }
    }

    /// Counts by reading the keys.
    fn scan(&self, bounds: Bounds<'_>) -> Result<u64> {
        if self.revision >= self.reader.revision {
            return scan(self.reader, bounds, self.revision);
        }
        Ok(count_by_scan(self.reader, bounds, self.revision, u64::MAX)?.unwrap_or_default())
    }
}

/// Scanning this many keys costs about as much as undoing one change.
const KEYS_PER_CHANGE: u64 = 4;
/// Undoing this many changes costs about as much as one lookup in the history.
const CHANGES_PER_READ: u64 = 8;

/// Counts the keys that were live at a committed `revision`. Gives up after `reads_max` lookups in the history.
fn count_by_scan(
    reader: &Reader<'_>,
    bounds: Bounds<'_>,
    revision: Revision,
    reads_max: u64,
) -> Result<Option<u64>> {
    let mut history = KeyHistory::new(reader);
    let mut cursor = reader.snapshot.scan(ColumnFamily::Current, bounds)?;
    let mut count = 0;
    while let Some((_, row)) = cursor.next()? {
        let row = Row::parse(row)?;
        let Fields { create, modified, .. } = Fields::parse(row.kv)?;
        let was_live = match modified <= revision.0 {
            true => row.is_live(),
            false => row.is_live() && create <= revision.0 || history.locate(&row, revision)?.is_some(),
        };
        if history.reads > reads_max {
            return Ok(None);
        }
        count += u64::from(was_live);
    }
    Ok(Some(count))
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
    pub(crate) fn new(
        reader: &Reader<'_>,
        range: &KeyRange,
        revision: Revision,
        order: Order,
    ) -> RangeCounter {
        let newest = revision >= reader.revision && order == Order::Ascending;
        RangeCounter {
            passed: 0,
            first_chunk: newest.then(|| reader.counts.chunk(range.start())),
            passed_in_first: 0,
        }
    }

    pub(crate) fn pass(&mut self, key: &[u8]) {
        self.passed += 1;
        if self.is_in_first_chunk(key) {
            self.passed_in_first = self.passed;
        }
    }

    /// Returns whether scanning beyond `key` would not help [`RangeCounter::total`].
    pub(crate) fn can_stop(&self, key: &[u8]) -> bool {
        self.first_chunk.is_none() || !self.is_in_first_chunk(key)
    }

    pub(crate) fn passed(&self) -> u64 {
        self.passed
    }

    /// Returns the number of keys in the range after a scan that stopped early; `None` if they must be counted.
    pub(crate) fn total(&self, reader: &Reader<'_>, range: &KeyRange) -> Result<Option<u64>> {
        let Some(first_chunk) = &self.first_chunk else {
            return Ok(None);
        };
        let after =
            before_end(&Base::newest(reader), range)?.checked_sub(first_chunk.before + first_chunk.count);
        let after =
            after.ok_or_else(|| Error::Corrupt("key count index does not match the stored keys".into()))?;
        Ok(Some(self.passed_in_first + after))
    }

    fn is_in_first_chunk(&self, key: &[u8]) -> bool {
        let end = self.first_chunk.as_ref().map(|chunk| &chunk.end);
        end.is_some_and(|end| end.as_ref().is_none_or(|end| key < end))
    }
}

/// Returns the number of keys in a range that is not empty, at the revision of the base.
fn count_indexed(base: &Base<'_>, range: &KeyRange) -> Result<u64> {
    let first_chunk = base.counts.chunk(range.start());
    if let KeyRange::Interval(_, end) = range
        && first_chunk.end.as_ref().is_none_or(|chunk_end| end <= chunk_end)
    {
        return if first_chunk.count == 0 {
            Ok(0)
        } else {
            base.scan(range.bounds())
        };
    }
    let before_start = before(base, range.start())?;
    before_end(base, range)?
        .checked_sub(before_start)
        .ok_or_else(|| Error::Corrupt("key count index does not match the stored keys".into()))
}

/// Returns the number of live keys below the end of the range.
fn before_end(base: &Base<'_>, range: &KeyRange) -> Result<u64> {
    match range {
        KeyRange::Interval(_, end) => before(base, end),
        KeyRange::Single(_) | KeyRange::From(_) => Ok(base.counts.total()),
    }
}

/// Returns the number of live keys below `key`.
fn before(base: &Base<'_>, key: &[u8]) -> Result<u64> {
    let chunk = base.counts.chunk(key);
    if chunk.count == 0 || chunk.fence == key {
        return Ok(chunk.before);
    }
    Ok(chunk.before + base.scan((Bound::Included(&chunk.fence[..]), Bound::Excluded(key)))?)
}

fn scan(reader: &Reader<'_>, bounds: Bounds<'_>, revision: Revision) -> Result<u64> {
    let mut count = 0;
    reader.visit(bounds, Order::Ascending, revision, |_, _| {
        count += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(count)
}

/// Counts by undoing the changes between `revision` and the base: keys that they created did not exist, keys that they
/// deleted did. Gives up after `changes_max` changes.
fn count_by_rollback(
    base: &Base<'_>,
    range: &KeyRange,
    revision: Revision,
    changes_max: u64,
) -> Result<Option<u64>> {
    let [from, end] = [revision, base.revision].map(|revision| first_key_of(revision.next()).encode());
    let bounds = (Bound::Included(&from[..]), Bound::Excluded(&end[..]));
    let mut cursor = base.reader.snapshot.scan(ColumnFamily::Log, bounds)?;
    // Cannot overflow: bounded by the number of rows.
    let (mut delta, mut changes) = (0i64, 0);
    while let Some((_, value)) = cursor.next()? {
        changes += 1;
        if changes > changes_max {
            return Ok(None);
        }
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
    count_indexed(base, range)?
        .checked_add_signed(delta)
        .map(Some)
        .ok_or_else(|| Error::Corrupt("key count index does not match the log".into()))
}

//! Counts the keys of a range at any revision, without a scan where possible.

use crate::count_index::Chunk;
use crate::format::{LogRow, Row};
use crate::key_history::KeyHistory;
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
    if revision >= reader.revision || range.is_empty() {
        return Ok(newest);
    }
    // Uncommitted changes are not in the log yet.
    if reader.overlay.is_some() {
        return scan(reader, range.bounds(), revision);
    }
    // Either undo all changes since `revision`, or scan the range. A revision has one change or many, and a scan may need
    // the history, so each way gives up when the other one has become cheaper.
    let (revisions, changes_max) = ((reader.revision.0 - revision.0) as u64, newest / KEYS_PER_CHANGE);
    if revisions <= changes_max
        && let Some(count) = count_by_rollback(reader, range, revision, newest, changes_max)?
    {
        return Ok(count);
    }
    if let Some(count) = count_by_scan(
        reader,
        range,
        revision,
        revisions.max(changes_max) / CHANGES_PER_READ,
    )? {
        return Ok(count);
    }
    Ok(count_by_rollback(reader, range, revision, newest, u64::MAX)?.unwrap_or_default())
}

/// Scanning this many keys costs about as much as undoing one change.
const KEYS_PER_CHANGE: u64 = 4;
/// Undoing this many changes costs about as much as one lookup in the history.
const CHANGES_PER_READ: u64 = 8;

/// Counts the keys that were live at `revision`. Gives up after `reads_max` lookups in the history.
fn count_by_scan(
    reader: &Reader<'_>,
    range: &KeyRange,
    revision: Revision,
    reads_max: u64,
) -> Result<Option<u64>> {
    let mut history = KeyHistory::new(reader.snapshot);
    let mut cursor = reader.snapshot.scan(ColumnFamily::Current, range.bounds())?;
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

/// Counts by undoing the changes since `revision`: keys created since did not exist, keys deleted since did. Gives up
/// after `changes_max` changes.
fn count_by_rollback(
    reader: &Reader<'_>,
    range: &KeyRange,
    revision: Revision,
    newest: u64,
    changes_max: u64,
) -> Result<Option<u64>> {
    let from = RevisionKey {
        main: revision.next(),
        sub: 0,
    }
    .encode();
    let mut cursor = reader
        .snapshot
        .scan(ColumnFamily::Log, (Bound::Included(&from), Bound::Unbounded))?;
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
    newest
        .checked_add_signed(delta)
        .map(Some)
        .ok_or_else(|| Error::Corrupt("key count index does not match the log".into()))
}

//! A bounded record of the deletions whose tombstones compaction has removed.
//!
//! It consists of [spans](super::spans) in numbered rows. Each step appends one row, in the batch that removes the
//! tombstones. When the rows become too many or too large, a step merges all of them into the first. Nothing is kept in
//! memory, so the record always matches the view that it is read from, also after a crash or in another member's snapshot.

use super::spans::{self, Span, SpanSet};
use crate::{Error, HistoryGapBug, Result};
use bytes::Bytes;
use model::{KeyRange, Revision};
use std::cmp::Reverse;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

/// Key of the [`Extent`], and prefix of the numbered rows.
const KEY: &[u8] = b"mvcc/deleted";
const ROWS_MAX: u32 = 128;
/// Limit of the rows after the first.
const APPENDED_BYTES_MAX: usize = 1 << 20;

/// The deletions of one compaction step.
#[derive(Default)]
pub(super) struct Deletions {
    row: Vec<u8>,
}

impl Deletions {
    #[seeded_bug(HistoryGapBug::DeletionNotRecorded, return)]
    pub(super) fn add(&mut self, key: &[u8], revision: Revision) {
        Span::of_key(key, revision).encode(&mut self.row);
    }

    /// Adds them to the record in `rows`.
    #[seeded_bug(HistoryGapBug::MergeDropsRecord, stored.iter() => stored[1..].iter())]
    pub(super) fn save(self, rows: &dyn Snapshot, batch: &mut Batch) -> Result<()> {
        if self.row.is_empty() {
            return Ok(());
        }
        let extent = Extent::load(rows)?;
        let appended_bytes = extent.appended_bytes as usize + self.row.len();
        if extent.rows < ROWS_MAX && appended_bytes <= APPENDED_BYTES_MAX {
            batch.put(ColumnFamily::Meta, row_key(extent.rows), self.row);
            let (rows, appended_bytes) = (extent.rows + 1, appended_bytes as u32);
            Extent { rows, appended_bytes }.save(batch);
            return Ok(());
        }
        let stored = extent.read_rows(rows)?;
        let all = stored.iter().map(|row| &row[..]).chain([&self.row[..]]);
        let mut spans = Vec::new();
        for row in all {
            for span in Span::decode_all(row) {
                spans.push(span?);
            }
        }
        let mut merged = Vec::new();
        for span in spans::merge(spans, spans::LIMITS) {
            span.encode(&mut merged);
        }
        batch.put(ColumnFamily::Meta, row_key(0), merged);
        (1..extent.rows).for_each(|number| batch.delete(ColumnFamily::Meta, row_key(number)));
        let (rows, appended_bytes) = (1, 0);
        Extent { rows, appended_bytes }.save(batch);
        Ok(())
    }
}

/// Takes the number, the range and the next revision of some watchers. Returns the numbers of those whose range may have a
/// recorded deletion from that revision on.
pub(super) fn missed_by(
    rows: &dyn Snapshot,
    mut watchers: Vec<(usize, &KeyRange, Revision)>,
) -> Result<Vec<usize>> {
    watchers.sort_unstable_by_key(|(_, _, next)| Reverse(*next));
    let Some(&(_, _, oldest)) = watchers.last() else {
        return Ok(Vec::new());
    };
    // A few watchers need not pay for sorting the whole record.
    let is_near =
        |span: &Span<'_>| watchers.len() > 8 || watchers.iter().any(|(_, range, _)| span.overlaps(range));
    let stored = Extent::load(rows)?.read_rows(rows)?;
    let mut spans = Vec::new();
    for span in stored.iter().flat_map(|row| Span::decode_all(row)) {
        spans.extend(Some(span?).filter(|span| span.revision >= oldest && is_near(span)));
    }
    spans.sort_unstable_by_key(|span| span.revision);
    let (mut deleted, mut missed) = (SpanSet::default(), Vec::new());
    for (number, range, next) in watchers {
        while let Some(span) = spans.pop_if(|span| span.revision >= next) {
            deleted.insert(span);
        }
        if deleted.overlaps(range) {
            missed.push(number);
        }
    }
    Ok(missed)
}

/// The size of the record.
#[derive(Default)]
struct Extent {
    rows: u32,
    /// Bytes that were added since the last merge.
    appended_bytes: u32,
}

impl Extent {
    fn load(rows: &dyn Snapshot) -> Result<Extent> {
        let Some(row) = rows.get(ColumnFamily::Meta, KEY)? else {
            return Ok(Extent::default());
        };
        match row.as_chunks() {
            ([rows, appended_bytes], []) => Ok(Extent {
                rows: u32::from_be_bytes(*rows),
                appended_bytes: u32::from_be_bytes(*appended_bytes),
            }),
            _ => Err(corrupt()),
        }
    }

    fn read_rows(&self, rows: &dyn Snapshot) -> Result<Vec<Bytes>> {
        let read = |number| {
            rows.get(ColumnFamily::Meta, &row_key(number))?
                .ok_or_else(corrupt)
        };
        (0..self.rows).map(read).collect()
    }

    fn save(&self, batch: &mut Batch) {
        let row = [self.rows.to_be_bytes(), self.appended_bytes.to_be_bytes()].concat();
        batch.put(ColumnFamily::Meta, KEY, row);
    }
}

fn row_key(number: u32) -> Vec<u8> {
    [KEY, b"/", &number.to_be_bytes()].concat()
}

pub(super) fn corrupt() -> Error {
    Error::Corrupt("cannot decode the record of compacted deletions".into())
}

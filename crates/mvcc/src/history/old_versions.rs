//! Finds the versions that a scan at an old revision needs for the keys that have changed since.
//!
//! Where such keys are close together, it looks ahead of the scan and follows their chains together. One lookup of many
//! records costs less than as many single ones, and its disk reads overlap.

use super::chains::{KeyHistory, read_records};
use crate::Result;
use crate::format::{ALL_ROWS, LogRow, Row, log_revision};
use crate::read::reader::Reader;
use crate::read::version::{Arena, Bounds, Order, VersionRef, read_from_log};
use bytes::Bytes;
use model::{Revision, RevisionKey};
use std::collections::VecDeque;
use std::ops::Bound;
use storage::ColumnFamily;

const BATCH_KEYS_MAX: usize = 512;
/// Keys that are looked up ahead for each one that the scan has passed. Limits the waste if the scan stops.
const AHEAD_FACTOR: usize = 3;
/// Changed keys with more unchanged ones between them are looked up singly.
const GAP_ROWS_MAX: usize = 8;
/// Larger versions are read when the scan needs them, because it may stop before.
const AHEAD_BYTES_MAX: u64 = 8 << 10;

/// Records that were written in a row are read by a cursor from this number on. A step costs a quarter of a lookup.
const SCANNED_RUN_MIN: usize = if cfg!(debug_assertions) { 2 } else { 16 };

/// The lookups of one scan.
pub(crate) struct OldVersions<'a> {
    history: KeyHistory<'a>,
    revision: Revision,
    bounds: Bounds<'a>,
    order: Order,
    /// In the order of the scan.
    ahead: VecDeque<Ahead>,
    /// Changed keys in the current run of close ones.
    run_keys: usize,
    /// Unchanged rows since the last changed one.
    gap_rows: usize,
    arena: Arena,
}

/// A changed key that the scan has not reached.
struct Ahead {
    key: Bytes,
    /// Position of its old version; `None` if it did not exist.
    at: Option<RevisionKey>,
    kv: Option<Bytes>,
}

impl<'a> OldVersions<'a> {
    pub(crate) fn new(
        reader: &Reader<'a>,
        bounds: Bounds<'a>,
        order: Order,
        revision: Revision,
    ) -> OldVersions<'a> {
        OldVersions {
            history: KeyHistory::new(reader),
            revision,
            bounds,
            order,
            ahead: VecDeque::new(),
            run_keys: 0,
            gap_rows: 0,
            arena: Arena::default(),
        }
    }

    /// Notes that the scan has passed a row that needed no lookup.
    pub(crate) fn pass(&mut self) {
        self.gap_rows += 1;
    }

    /// Returns the old version of the next changed key of the scan. `newest` is its row of `current`.
    pub(crate) fn version(&mut self, key: &[u8], newest: &Row<'_>) -> Result<Option<VersionRef<'static>>> {
        let is_close = std::mem::take(&mut self.gap_rows) <= GAP_ROWS_MAX;
        self.run_keys = if is_close { self.run_keys + 1 } else { 1 };
        if self.ahead.is_empty() && self.run_keys > 2 && newest.kv_len() <= AHEAD_BYTES_MAX {
            self.look_ahead(key)?;
        }
        let (at, kv) = match self.ahead.pop_front() {
            Some(ahead) if ahead.key == key => (ahead.at, ahead.kv),
            _ => {
                self.ahead.clear();
                (self.history.locate(newest, self.revision)?, None)
            }
        };
        let Some(at) = at else { return Ok(None) };
        let kv = kv.map_or_else(|| read_from_log(self.history.snapshot, at), Ok)?;
        Ok(Some(VersionRef::shared(kv, at.sub)))
    }

    /// Looks up the run of changed keys that begins with `first`.
    fn look_ahead(&mut self, first: &[u8]) -> Result<()> {
        let snapshot = self.history.snapshot;
        let bounds = match self.order {
            Order::Ascending => (Bound::Included(first), self.bounds.1),
            Order::Descending => (self.bounds.0, Bound::Included(first)),
        };
        let mut cursor = snapshot.scan(ColumnFamily::Current, bounds)?;
        let (mut keys, mut entry_points, mut gap_rows) = (Vec::new(), Vec::new(), 0);
        while keys.len() < (AHEAD_FACTOR * self.run_keys).min(BATCH_KEYS_MAX)
            && gap_rows <= GAP_ROWS_MAX
            && let Some((key, row)) = self.order.advance(&mut *cursor)?
        {
            let row = Row::parse(row)?;
            if row.modified()? <= self.revision {
                gap_rows += 1;
            } else if row.kv_len() <= AHEAD_BYTES_MAX {
                gap_rows = 0;
                keys.push(self.arena.copy(key));
                entry_points.push(self.history.entry_point(&row, self.revision)?);
            } else {
                break;
            }
        }
        let mut small = Vec::with_capacity(keys.len());
        let versions = self.history.locate_many(&entry_points, self.revision)?;
        for (key, version) in keys.into_iter().zip(versions) {
            if let Some(version) = version.filter(|version| version.kv_len <= AHEAD_BYTES_MAX) {
                small.push((self.ahead.len(), version.at));
            }
            let at = version.map(|version| version.at);
            self.ahead.push_back(Ahead { key, at, kv: None });
        }
        // Neighbours share the search for their file.
        small.sort_unstable_by_key(|(_, at)| *at);
        let mut keep = |position: usize, _: RevisionKey, record: &LogRow<'_>| {
            self.ahead[position].kv = Some(self.arena.copy(record.row.kv));
            Ok(())
        };
        let mut scattered = Vec::new();
        let mut cursor = None;
        for run in small.chunk_by(|(_, earlier), (_, later)| follows(*earlier, *later)) {
            if run.len() < SCANNED_RUN_MIN {
                scattered.extend_from_slice(run);
                continue;
            }
            let cursor = match &mut cursor {
                Some(cursor) => cursor,
                none => none.insert(snapshot.scan(ColumnFamily::Log, ALL_ROWS)?),
            };
            cursor.seek(&run[0].1.encode())?;
            for &(position, at) in run {
                match cursor.next()? {
                    Some((row_key, row)) if log_revision(row_key)? == at => {
                        keep(position, at, &LogRow::parse(row)?)?
                    }
                    // The scan looks up the rest when it gets there.
                    _ => break,
                }
            }
        }
        read_records(snapshot, &scattered, keep)
    }
}

/// Returns whether a record is likely to be the next one in the log.
fn follows(earlier: RevisionKey, later: RevisionKey) -> bool {
    match later.sub {
        0 => later.main == earlier.main.next(),
        sub => later.main == earlier.main && sub == earlier.sub + 1,
    }
}

//! Fills the cache in steps, while the store is in use.
//!
//! First the rows of `current` are loaded in the order of their keys. Then the values that they lack are loaded in the
//! order of the log, so that no block of it is read twice. Last, if the cache is smaller than it was, the values of the
//! rows beyond it are copied back into `current`.

use super::table::{End, Entry, Table};
use super::{CachedBackend, ROWS_PER_LOCK};
use crate::compaction::revision_set::RevisionSetBuilder;
use crate::format::kv::Fields;
use crate::format::{ALL_ROWS, LogRow, Row, log_revision, row_with_value};
use crate::read::version::read_from_log;
use crate::store::Shared;
use crate::{MvccBug, Result, Store};
use bytes::Bytes;
use model::RevisionKey;
use parking_lot::RwLock;
use std::ops::Bound;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

/// Rows of one step, which take about a millisecond.
const STEP_ROWS: usize = if cfg!(test) { 5 } else { 2048 };
/// Values that one step copies back. The writer waits for them, and each may have to be read from the disk.
const STEP_COPIES: usize = 32;
/// Log records that are passed on the way to the next wanted one, before a seek is cheaper.
const PASSED_RECORDS_MAX: usize = 8;

/// A store with at most this many keys is loaded when it is opened, unless that takes more than these steps.
const SMALL_STORE_KEYS: u64 = 50_000;
const SMALL_STORE_STEPS: usize = if cfg!(test) { 3 } else { 64 };

/// State between steps.
#[derive(Default)]
pub(crate) struct CacheLoader {
    /// Epoch of the backend that the rest refers to.
    epoch: u64,
    /// Positions of the values that loaded rows lack.
    lacking: RevisionSetBuilder,
    /// The same, once all rows are loaded.
    values: Option<Box<dyn Iterator<Item = RevisionKey> + Send>>,
    /// The rows from the end of the cache up to this key have their values.
    copied_until: Option<Bytes>,
}

impl Store {
    /// Loads a part of the row cache, or of the index of the history. Returns whether more remains. A housekeeping thread
    /// calls this repeatedly: there is work after a store was opened or restored, and after it has shrunk.
    pub fn cache_step(&self) -> Result<bool> {
        self.shared.cache_step()
    }
}

impl Shared {
    pub(crate) fn load_small_store(&self) -> Result<()> {
        if self.view.load().counts.total() > SMALL_STORE_KEYS {
            return Ok(());
        }
        for _ in 0..SMALL_STORE_STEPS {
            if !self.load_step(&mut self.loader.lock())? {
                break;
            }
        }
        Ok(())
    }

    fn cache_step(&self) -> Result<bool> {
        let loader = &mut *self.loader.lock();
        if self.load_step(loader)? {
            return Ok(true);
        }
        let view = self.view.load_full();
        let chunk_keys = self.options.keys_per_chunk(&view.counts);
        if view.history_index.load_step(&view, chunk_keys)? {
            return Ok(true);
        }
        let mut state = self.state.lock();
        if state.epoch != loader.epoch {
            return Ok(true);
        }
        state.backend.copy_back(&mut loader.copied_until)
    }

    /// Writes nothing. Returns whether it had work.
    fn load_step(&self, loader: &mut CacheLoader) -> Result<bool> {
        let mut state = self.state.lock();
        if loader.epoch != state.epoch {
            *loader = CacheLoader {
                epoch: state.epoch,
                ..CacheLoader::default()
            };
        }
        let Some(table) = state.backend.table.clone() else {
            return Ok(false);
        };
        if loader.values.is_none() && state.backend.load_rows(&table, &mut loader.lacking)? {
            // Rows that are cached from now on are written without their values.
            loader.copied_until = None;
            self.update_stats(&state);
            return Ok(true);
        }
        let view = self.view.load_full();
        drop(state);
        let lacking = &mut loader.lacking;
        let values = loader
            .values
            .get_or_insert_with(|| Box::new(std::mem::take(lacking).build().into_positions()));
        let positions: Vec<RevisionKey> = values.take(STEP_ROWS).collect();
        if positions.is_empty() {
            loader.values = None;
            return Ok(false);
        }
        load_values(&*view.snapshot, &table, &positions)?;
        Ok(true)
    }
}

impl CachedBackend {
    /// Extends the cache by the next rows that fit. Returns whether it has changed.
    #[seeded_bug(MvccBug::LoadedRowsBackdated, self.batch => 0)]
    fn load_rows(&mut self, table: &RwLock<Table>, lacking: &mut RevisionSetBuilder) -> Result<bool> {
        let End::Before(start) = table.read().end().clone() else {
            return Ok(false);
        };
        // Leaves room for growth, so that the same rows are not loaded and evicted in turn.
        let mut room = (self.options.row_cache_bytes / 8 * 7).saturating_sub(self.cached_bytes());
        if room == 0 {
            return Ok(false);
        }
        let written = self.batch;
        let snapshot = self.engine.snapshot()?;
        let mut cursor = snapshot.scan(ColumnFamily::Current, (Bound::Included(&start), Bound::Unbounded))?;
        let (mut entries, mut end) = (Vec::new(), End::Unbounded);
        while let Some((key, row)) = cursor.next()? {
            let (mut entry, parsed) = (Entry::new(key, row, written)?, Row::parse(row)?);
            let lacks_value = parsed.lacks_small_value(self.options.large_value());
            if lacks_value {
                entry.reserve(parsed.kv_len());
            }
            if entries.len() == STEP_ROWS || entry.bytes() > room {
                end = End::Before(Bytes::copy_from_slice(key));
                break;
            }
            if lacks_value {
                lacking.insert(parsed.at()?, 0)?;
            }
            room -= entry.bytes();
            entries.push(entry);
        }
        if entries.is_empty() && end != End::Unbounded {
            return Ok(false);
        }
        // Readers use the engine for these keys until the end moves.
        let mut entries = entries.into_iter();
        while entries.len() > 0 {
            let mut table = table.write();
            entries
                .by_ref()
                .take(ROWS_PER_LOCK)
                .for_each(|entry| table.insert(entry));
        }
        table.write().extend(end, written);
        self.account();
        Ok(true)
    }

    /// Copies the next small values that are beyond the cache into `current`. Returns whether it had work.
    fn copy_back(&mut self, copied_until: &mut Option<Bytes>) -> Result<bool> {
        let end = self
            .table
            .as_ref()
            .map_or(End::Before(Bytes::new()), |table| table.read().end().clone());
        let (End::Before(first), true) = (&end, end < self.separated_until) else {
            return Ok(false);
        };
        let start = copied_until.take().unwrap_or_else(|| first.clone());
        let snapshot = self.engine.snapshot()?;
        let mut cursor = snapshot.scan(ColumnFamily::Current, (Bound::Included(&start), Bound::Unbounded))?;
        let (mut batch, mut rows) = (Batch::new(), 0);
        while let Some((key, row)) = cursor
            .next()?
            .filter(|(key, _)| self.separated_until.is_after(key))
        {
            if rows == STEP_ROWS || batch.ops().len() == STEP_COPIES {
                *copied_until = Some(Bytes::copy_from_slice(key));
                break;
            }
            rows += 1;
            let row = Row::parse(row)?;
            if row.lacks_small_value(self.options.large_value()) {
                let kv = read_from_log(&*snapshot, row.at()?)?;
                batch.put(ColumnFamily::Current, key.to_vec(), row_with_value(&kv, row.sub));
            }
        }
        if copied_until.is_none() {
            self.set_separated_until(end, &mut batch);
        }
        if !batch.is_empty() {
            self.engine.write(batch)?;
        }
        Ok(true)
    }
}

/// Adds the values at `positions`, which are in order, to the cached rows that still lack them.
fn load_values(snapshot: &dyn Snapshot, table: &RwLock<Table>, positions: &[RevisionKey]) -> Result<()> {
    let mut log = snapshot.scan(ColumnFamily::Log, ALL_ROWS)?;
    let (mut wanted, mut passed) = (positions, PASSED_RECORDS_MAX);
    while let Some(next) = wanted.first() {
        if passed == PASSED_RECORDS_MAX {
            log.seek(&next.encode())?;
            passed = 0;
        }
        let Some((row_key, record)) = log.next()? else {
            break;
        };
        let at = log_revision(row_key)?;
        passed += 1;
        // Records that were replaced meanwhile may be gone.
        while let Some((next, rest)) = wanted.split_first().filter(|(next, _)| **next <= at) {
            if *next == at {
                let kv = LogRow::parse(record)?.row.kv;
                let entry = Entry::new(Fields::parse(kv)?.key, &row_with_value(kv, at.sub), 0)?;
                table.write().complete(entry, |row| {
                    Row::parse(row)
                        .and_then(|row| row.at())
                        .is_ok_and(|own| own == at)
                });
            }
            (wanted, passed) = (rest, 0);
        }
    }
    Ok(())
}

//! Keeps all rows of `current` in memory, as long as they fit (docs/development/design.md).
//!
//! The cache serves small values, so the engine stores them once, in `log`. When the store outgrows the cache, the
//! following batches copy these values back into `current`, and the cache is dropped. Rows with and without their value
//! are valid at any time: a crash or another size of the cache changes only the speed of reads.

mod load;
mod snapshot;
mod table;
#[cfg(test)]
mod tests;

use crate::format::{Row, current_row, row_with_value};
use crate::reader::read_from_log;
use crate::{Options, Result};
use bytes::Bytes;
use parking_lot::RwLock;
use snapshot::CachedSnapshot;
use std::ops::Bound;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily, Op, Snapshot};
use table::{Entry, ROW_OVERHEAD_BYTES, Table};

/// Row of `meta` with the lowest key whose row in `current` may lack a small value. Absent if there is none.
const SEPARATED_FROM_KEY: &[u8] = b"mvcc/separated";

/// Values below this fraction of a large one, 64 bytes by default, always stay in `current`. Leaving one out costs 12
/// bytes, and a lookup at each start.
const TINY_VALUE_DIVISOR: usize = 32;

/// A batch copies back this many times the bytes that it adds, so the cache exceeds its size by a seventh at most.
const COPY_BACK_FACTOR: usize = 8;
/// Each batch also copies back this much, which takes about 0.2 ms.
const COPY_BACK_BYTES_MIN: usize = if cfg!(test) { 1 } else { 16 << 10 };

/// The engine is told about the memory of the cache in steps of this size.
const RESERVATION_STEP_BYTES: usize = 1 << 20;

/// The engine behind its row cache. All writes of the store pass through it.
pub(crate) struct CachedBackend {
    engine: Arc<dyn Backend>,
    /// `None` if the rows do not fit.
    table: Option<Arc<RwLock<Table>>>,
    /// Whether the rows have been too large since the store was opened.
    outgrown: bool,
    /// Value of [`SEPARATED_FROM_KEY`].
    separated_from: Option<Bytes>,
    /// Number of the last batch.
    batch: u64,
    reserved_bytes: usize,
    options: Options,
}

impl CachedBackend {
    /// Fills the cache, if the store is small enough. `keys` is the number of its live keys.
    pub fn open(engine: Arc<dyn Backend>, keys: u64, options: Options) -> Result<CachedBackend> {
        let snapshot = engine.snapshot()?;
        let table = load::load(&*snapshot, keys, options.large_value(), options.row_cache_bytes)?;
        let mut backend = CachedBackend {
            separated_from: snapshot.get(ColumnFamily::Meta, SEPARATED_FROM_KEY)?,
            outgrown: table.is_none(),
            table: table.map(|table| Arc::new(RwLock::new(table))),
            batch: 0,
            reserved_bytes: 0,
            engine,
            options,
        };
        backend.account();
        Ok(backend)
    }

    /// Returns the rows as they are stored.
    pub fn engine_snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        Ok(self.engine.snapshot()?)
    }

    pub fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        let engine = self.engine.snapshot()?;
        Ok(match self.table.clone() {
            Some(table) => Arc::new(CachedSnapshot {
                engine,
                table,
                batch: self.batch,
            }),
            None => engine,
        })
    }

    /// Returns the memory that the cache uses.
    pub fn cached_bytes(&self) -> usize {
        self.table.as_ref().map_or(0, |table| table.read().bytes())
    }

    /// Writes a batch that sets no rows of `current`. It may delete single ones.
    pub fn write(&mut self, batch: Batch) -> Result<()> {
        let removed = batch.ops().iter().filter_map(|op| match op {
            Op::Delete(ColumnFamily::Current, key) => Some(key.clone()),
            _ => None,
        });
        let removed: Vec<Bytes> = removed.collect();
        self.engine.write(batch)?;
        self.batch += 1;
        if let Some(table) = &self.table {
            for key in removed {
                table.write().remove(&key, self.batch);
            }
        }
        self.account();
        Ok(())
    }

    /// Writes `rows` of `current`, which contain their values, together with a batch for the other column families.
    pub fn commit<'a>(
        &mut self,
        mut batch: Batch,
        rows: impl ExactSizeIterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<()> {
        let large = self.options.large_value();
        let (stored_once, separated_from) = if self.outgrown {
            let added = batch.bytes() + rows.len() * ROW_OVERHEAD_BYTES;
            // Before the new rows, which must replace the copies.
            (
                large,
                self.copy_back(&mut batch, COPY_BACK_BYTES_MIN + COPY_BACK_FACTOR * added)?,
            )
        } else {
            (large / TINY_VALUE_DIVISOR, Some(Bytes::new()))
        };
        if separated_from != self.separated_from {
            match separated_from.clone() {
                Some(key) => batch.put(ColumnFamily::Meta, SEPARATED_FROM_KEY, key),
                None => batch.delete(ColumnFamily::Meta, SEPARATED_FROM_KEY),
            }
        }
        let mut entries = Vec::with_capacity(self.table.as_ref().map_or(0, |_| rows.len()));
        for (key, row) in rows {
            batch.put(ColumnFamily::Current, key.clone(), current_row(row, stored_once)?);
            if self.table.is_some() {
                entries.push(Entry::new(key, &current_row(row, large)?, self.batch + 1)?);
            }
        }
        self.engine.write(batch)?;
        self.batch += 1;
        self.separated_from = separated_from;
        if self.separated_from.is_none() {
            // Older snapshots keep the table, which remains correct for them.
            self.table = None;
        }
        if let Some(table) = &self.table {
            // Locked for each row, so that readers never wait for a whole batch.
            for entry in entries {
                table.write().insert(entry);
            }
        }
        self.account();
        Ok(())
    }

    /// Adds the next `bytes` of rows to `batch`, with their small values. Returns the key to continue from.
    fn copy_back(&self, batch: &mut Batch, mut bytes: usize) -> Result<Option<Bytes>> {
        let Some(from) = &self.separated_from else {
            return Ok(None);
        };
        let snapshot = self.snapshot()?;
        let mut cursor = snapshot.scan(ColumnFamily::Current, (Bound::Included(from), Bound::Unbounded))?;
        while let Some((key, row)) = cursor.next()? {
            let key = Bytes::copy_from_slice(key);
            if bytes == 0 {
                return Ok(Some(key));
            }
            let parsed = Row::parse(row)?;
            let mut len = row.len();
            if parsed.lacks_small_value(self.options.large_value()) {
                let kv = read_from_log(&*snapshot, parsed.at()?)?;
                len = kv.len();
                batch.put(ColumnFamily::Current, key, row_with_value(&kv, parsed.sub));
            } else if self.table.is_some() && parsed.is_live() && parsed.separated_kv_len.is_none() {
                // Writing the row costs less than asking the engine whether it has the value.
                batch.put(ColumnFamily::Current, key, Bytes::copy_from_slice(row));
            }
            bytes = bytes.saturating_sub(len + ROW_OVERHEAD_BYTES);
        }
        Ok(None)
    }

    /// Checks the size of the cache, and takes its memory from the engine's caches.
    fn account(&mut self) {
        let bytes = self.cached_bytes();
        self.outgrown |= bytes > self.options.row_cache_bytes;
        if bytes.abs_diff(self.reserved_bytes) >= RESERVATION_STEP_BYTES {
            self.reserved_bytes = bytes;
            self.engine.reserve_memory(bytes);
        }
    }
}

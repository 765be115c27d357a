//! Keeps the rows of `current` in memory, from the lowest key on and as far as they fit.
//!
//! The cache serves small values, so the engine stores them once, in `log`. When the rows outgrow the cache, each commit
//! evicts the highest ones, and copies their values back into `current`. Rows with and without their value are valid at
//! any time: a crash or another size of the cache changes only the speed of reads.
//!
//! The design rests on these choices:
//!
//! - The cache covers one contiguous range of keys rather than the most popular ones, because a scan has to know that no
//!   key is missing.
//! - A lookup is a chain of CPU cache misses, so the apply thread decodes up to 16 entries ahead and prefetches all of
//!   their rows at once. Gets that arrive together do the same.
//! - The writer updates the cache in place, and a reader with an older view asks the engine for any rows that have changed
//!   since. With a copy-on-write tree, every slow reader could pin its own copy of all rows.
//! - After startup, the cache fills in the background (`load`). Each step holds the writer's lock, even while it reads from
//!   disk.

mod fences;
pub(crate) mod load;
mod snapshot;
mod table;
#[cfg(test)]
mod tests;

use crate::format::{Row, current_row};
use crate::{MvccBug, Options, Result};
use bytes::Bytes;
use parking_lot::RwLock;
use snapshot::CachedSnapshot;
use std::borrow::Cow;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily, Op, Snapshot};
use support::seeded_bugs::seeded_bug;
use table::{End, Entry, Table};

/// Row of `meta` with the lowest key whose row in `current` may lack a small value. Absent if there is none. Earlier
/// versions continue to copy values back from there.
const SEPARATED_FROM_KEY: &[u8] = b"mvcc/separated";
/// Row of `meta` with a key from which on all rows have their small values. Absent if none is known.
const INLINE_FROM_KEY: &[u8] = b"mvcc/inline";

/// Values below this fraction of a large one, 64 bytes by default, always stay in `current`. Leaving one out costs 12
/// bytes, and a lookup at each start.
const TINY_VALUE_DIVISOR: usize = 32;

/// Rows that are inserted or warmed without releasing the table's lock.
const ROWS_PER_LOCK: usize = 16;

/// The engine is told about the memory of the cache in steps of this size.
const RESERVATION_STEP_BYTES: usize = 1 << 20;

/// The engine behind its row cache. All writes of the store pass through it.
pub(crate) struct CachedBackend {
    engine: Arc<dyn Backend>,
    /// `None` if there is no memory for it.
    table: Option<Arc<RwLock<Table>>>,
    /// End of the keys whose rows may lack a small value.
    separated_until: End,
    /// Whether [`SEPARATED_FROM_KEY`] covers all keys.
    is_marked: bool,
    /// Number of the last batch.
    batch: u64,
    reserved_bytes: usize,
    options: Options,
}

/// The keys whose rows in `current` may lack a small value. Loading the cache completes them.
pub(crate) struct SeparatedKeys {
    from: Option<Bytes>,
    until: End,
}

impl SeparatedKeys {
    pub(crate) fn load(engine: &dyn Backend) -> Result<SeparatedKeys> {
        let from = engine.get(ColumnFamily::Meta, SEPARATED_FROM_KEY)?;
        let until = match from {
            Some(_) => engine
                .get(ColumnFamily::Meta, INLINE_FROM_KEY)?
                .map_or(End::Unbounded, End::Before),
            None => End::Before(Bytes::new()),
        };
        Ok(SeparatedKeys { from, until })
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.from.as_ref().is_some_and(|from| from <= key) && self.until.is_after(key)
    }
}

/// Lets the writer prepare lookups without the lock of the [`CachedBackend`].
pub(crate) struct CacheWarmer(Option<Arc<RwLock<Table>>>);

impl CacheWarmer {
    pub(crate) fn warm(&self, keys: &[&[u8]]) {
        if let Some(table) = &self.0 {
            keys.chunks(ROWS_PER_LOCK)
                .for_each(|keys| table.read().warm(keys));
        }
    }
}

impl CachedBackend {
    /// Begins with an empty cache.
    pub(crate) fn open(engine: Arc<dyn Backend>, options: Options) -> Result<CachedBackend> {
        let separated = SeparatedKeys::load(&*engine)?;
        Ok(CachedBackend {
            table: (options.row_cache_bytes > 0).then(Arc::default),
            separated_until: separated.until,
            is_marked: separated.from.is_some_and(|key| key.is_empty()),
            batch: 0,
            reserved_bytes: 0,
            engine,
            options,
        })
    }

    pub(crate) fn engine(&self) -> Arc<dyn Backend> {
        self.engine.clone()
    }

    pub(crate) fn warmer(&self) -> CacheWarmer {
        CacheWarmer(self.table.clone())
    }

    /// Returns the rows as they are stored.
    pub(crate) fn engine_snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        Ok(self.engine.snapshot()?)
    }

    pub(crate) fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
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
    pub(crate) fn cached_bytes(&self) -> usize {
        self.table.as_ref().map_or(0, |table| table.read().bytes())
    }

    /// Writes a batch that sets no cached rows. It may delete single ones.
    pub(crate) fn write(&mut self, batch: Batch) -> Result<()> {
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
    #[seeded_bug(MvccBug::EvictedRowWins, put_rows(..) => ())]
    #[seeded_bug(MvccBug::EvictedRowWins, entries.is_empty() => { put_rows(&mut batch, &copies); _ })]
    pub(crate) fn commit<'a>(
        &mut self,
        mut batch: Batch,
        rows: impl ExactSizeIterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<()> {
        let large = self.options.large_value();
        // Before the new rows, which must replace the copies.
        let (end, copies) = self.evict(&mut batch)?;
        put_rows(&mut batch, &copies);
        let mut entries = Vec::with_capacity(self.table.as_ref().map_or(0, |_| rows.len()));
        for (key, row) in rows {
            let mut stored = current_row(row, large)?;
            if end.is_after(key) {
                if stored.len() == row.len() {
                    entries.push((key, Cow::Borrowed(row)));
                    stored = current_row(row, large / TINY_VALUE_DIVISOR)?;
                } else {
                    entries.push((key, Cow::Owned(stored.clone())));
                }
            }
            batch.put(ColumnFamily::Current, key.clone(), stored);
        }
        if !entries.is_empty() {
            if !std::mem::replace(&mut self.is_marked, true) {
                batch.put(ColumnFamily::Meta, SEPARATED_FROM_KEY, Bytes::new());
            }
            if self.separated_until < end {
                self.set_separated_until(end, &mut batch);
            }
        }
        self.engine.write(batch)?;
        self.batch += 1;
        if let Some(table) = &self.table {
            // Locked for a few rows at a time, so that readers never wait for a whole batch.
            for part in entries.chunks(ROWS_PER_LOCK) {
                let mut table = table.write();
                // Copied only now, so that each row gets the memory that the one before has freed.
                for (key, row) in part {
                    table.insert(Entry::new(key, row, self.batch)?);
                }
            }
        }
        self.account();
        Ok(())
    }

    /// Drops the highest rows until the others fit. Returns the end of these, and the dropped rows with small values.
    fn evict(&mut self, batch: &mut Batch) -> Result<(End, Vec<Entry>)> {
        let Some(table) = self.table.clone() else {
            return Ok((End::Before(Bytes::new()), Vec::new()));
        };
        let mut table = table.write();
        let (mut copies, mut copies_all) = (Vec::new(), self.separated_until <= *table.end());
        while table.bytes() > self.options.row_cache_bytes {
            for entry in &table.evict_last().entries {
                let row = Row::parse(&entry.row)?;
                copies_all &= !row.lacks_small_value(self.options.large_value());
                // Writing the row costs less than asking the engine whether it has the value.
                if row.is_live() && row.separated_kv_len.is_none() {
                    copies.push(entry.clone());
                }
            }
        }
        if copies_all && *table.end() < self.separated_until {
            self.set_separated_until(table.end().clone(), batch);
        }
        Ok((table.end().clone(), copies))
    }

    fn set_separated_until(&mut self, end: End, batch: &mut Batch) {
        match &end {
            End::Before(key) => batch.put(ColumnFamily::Meta, INLINE_FROM_KEY, key.clone()),
            End::Unbounded => batch.delete(ColumnFamily::Meta, INLINE_FROM_KEY),
        }
        self.separated_until = end;
    }

    /// Takes the memory of the cache from the engine's caches.
    fn account(&mut self) {
        let bytes = self.cached_bytes();
        if bytes.abs_diff(self.reserved_bytes) >= RESERVATION_STEP_BYTES {
            self.reserved_bytes = bytes;
            self.engine.reserve_memory(bytes);
        }
    }
}

fn put_rows(batch: &mut Batch, entries: &[Entry]) {
    for entry in entries {
        let key = Bytes::copy_from_slice(entry.key());
        batch.put(ColumnFamily::Current, key, Bytes::from_owner(entry.row.clone()));
    }
}

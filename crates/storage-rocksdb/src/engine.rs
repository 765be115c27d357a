//! Implementation of the storage interface with RocksDB.

use crate::cursor::RangeCursor;
use crate::damaged_compactions::{self, Waits};
use crate::db::{Db, OwnedSnapshot};
use crate::error::{classify_open_error, open_error, runtime_error};
use crate::info_log::InfoLog;
use crate::manifest;
use crate::memory::Memory;
use crate::options::{Options, Settings};
use crate::prefetch;
use crate::rate_limiter::RateLimiter;
use crate::replaced_files::ReplacedFiles;
use crate::tables::{self, ActivePurge};
use crate::verify::{self, Source};
use bytes::Bytes;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::properties::{
    ACTUAL_DELAYED_WRITE_RATE, BACKGROUND_ERRORS, ESTIMATE_LIVE_DATA_SIZE, ESTIMATE_TABLE_READERS_MEM,
    IS_WRITE_STOPPED, TOTAL_SST_FILES_SIZE,
};
use rocksdb::{
    BottommostLevelCompaction, CompactOptions, DB, FlushOptions, ReadOptions, ReadTier, WriteBatch,
    WriteOptions,
};
use std::ffi::CStr;
use std::fs;
use std::io;
use std::ops::{Bound, RangeInclusive};
use std::path::Path;
use std::sync::Arc;
use storage::{
    Backend, Batch, CheckpointVerifier, ColumnFamily, Cursor, Error, Extent, FailStop, KeyFilter, Op, Pace,
    Result, Sizes, Snapshot, Trouble, ValueVisitor, Verified, read_with_retry,
};
use support::fs::sync_parent;

/// Bytes that RocksDB adds to each row in a write batch: type, column family, two lengths.
const ROW_OVERHEAD_BYTES: usize = 12;

struct Engine {
    db: Arc<Db>,
    memory: Memory,
    purge: ActivePurge,
    read: ReadOptions,
    /// Ignores memtables.
    read_durable: ReadOptions,
    write: WriteOptions,
    fail_stop: FailStop,
    waits: Arc<Waits>,
    rate_limiter: RateLimiter,
    replaced: ReplacedFiles,
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Otherwise the next start removes them.
        let _ = self.replaced.without(&self.db, || Ok(()));
    }
}

/// Opens the store in `path`, or creates one if the directory is missing or empty.
///
/// The directory stays locked until the store and all of its snapshots are dropped. Within this process the lock
/// belongs to the path: after the directory was moved, its old path is still locked.
pub fn open(path: &Path, options: Options) -> Result<Arc<dyn Backend>> {
    let files_bytes = read_with_retry(|| check_directory(path))?;
    open_with(path, Settings::new(options, files_bytes))
}

fn open_with(path: &Path, settings: Settings) -> Result<Arc<dyn Backend>> {
    let is_new = !path.exists();
    let log = InfoLog::new(path);
    let mut store = settings.store();
    let rate_limiter = RateLimiter::of(&store);
    store.set_info_logger(log.logger());
    let waits = damaged_compactions::tolerate(&mut store);
    let families = settings.families().map_err(|e| classify_open_error(path, e))?;
    let rocks = DB::open_cf_descriptors(&store, path, families).map_err(|e| classify_open_error(path, e))?;
    if is_new {
        sync_parent(path).map_err(|e| open_error(path, e))?;
    }
    log.append("").map_err(|e| open_error(path, e))?;
    let mut read_durable = ReadOptions::default();
    read_durable.set_read_tier(ReadTier::Persisted);
    let mut write = WriteOptions::default();
    write.disable_wal(true);
    Ok(Arc::new(Engine {
        db: Arc::new(Db::new(rocks, log)?),
        memory: settings.memory,
        purge: settings.purge,
        read: ReadOptions::default(),
        read_durable,
        write,
        fail_stop: FailStop::default(),
        waits,
        rate_limiter,
        replaced: ReplacedFiles::default(),
    }))
}

/// Rejects directories with other contents. RocksDB would create a database among any files, and add our column
/// families to any database. Returns the total size of all files.
fn check_directory(path: &Path) -> Result<u64> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(0),
        Err(e) => return Err(open_error(path, e)),
    };
    let (mut bytes, mut table) = (0, None);
    for entry in entries {
        let entry = entry.map_err(|e| open_error(path, e))?;
        let name = entry.file_name();
        if !is_file_of_rocksdb(&name.to_string_lossy()) {
            let reason = format!(
                "the directory contains {}, which does not belong to a store",
                name.display()
            );
            return Err(open_error(path, reason));
        }
        if name.to_string_lossy().ends_with(".sst") {
            table = Some(entry.path());
        }
        bytes += entry.metadata().map_err(|e| open_error(path, e))?.len();
    }
    if path
        .join("CURRENT")
        .try_exists()
        .map_err(|e| open_error(path, e))?
    {
        if let Some(corruption) = manifest::find_corruption(path).map_err(|e| open_error(path, e))? {
            return Err(Error::Corrupt(corruption));
        }
        let found =
            DB::list_cf(&rocksdb::Options::default(), path).map_err(|e| classify_open_error(path, e))?;
        let ours = |name: &String| {
            name == rocksdb::DEFAULT_COLUMN_FAMILY_NAME
                || ColumnFamily::ALL.iter().any(|family| family.name() == name)
        };
        if let Some(foreign) = found.iter().find(|name| !ours(name)) {
            let reason = format!(
                "unknown column family {foreign}: the database belongs to another program or a newer version"
            );
            return Err(open_error(path, reason));
        }
    } else if let Some(table) = table {
        // RocksDB would create a new database and delete the tables as obsolete.
        let reason = format!("the file CURRENT is missing, but there is {}", table.display());
        return Err(Error::Corrupt(reason));
    }
    Ok(bytes)
}

fn is_file_of_rocksdb(name: &str) -> bool {
    matches!(name, "CURRENT" | "IDENTITY" | "LOCK" | "LOG" | "lost+found")
        || ["MANIFEST-", "OPTIONS-", "LOG.old."]
            .iter()
            .any(|prefix| name.starts_with(prefix))
        || [".sst", ".log", ".dbtmp", ".blob", ".trash"]
            .iter()
            .any(|suffix| name.ends_with(suffix))
}

impl Engine {
    fn sum(&self, property: &CStr) -> Result<u64> {
        let values = self.db.families().map(|family| {
            let value = self
                .db
                .rocks()
                .property_int_value_cf(family, property)
                .map_err(runtime_error)?;
            Ok(value.unwrap_or(0))
        });
        values.sum()
    }

    /// Returns a property of the whole database.
    fn property(&self, property: &CStr) -> Result<u64> {
        let value = self.db.rocks().property_int_value(property);
        Ok(value.map_err(runtime_error)?.unwrap_or(0))
    }

    fn compact_all(&self) -> Result<()> {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        // Also compact the last level, where most deleted rows are, but not the files that this call has written.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        let errors = self.property(BACKGROUND_ERRORS.as_c_str())?;
        self.flush()?;
        for family in ColumnFamily::ALL {
            if family == ColumnFamily::Log && !tables::may_have_garbage(&self.db, family)? {
                // It has most of the data. A rewrite would free nothing, but would find damage, as this does.
                self.read_all(family)?;
                continue;
            }
            let (handle, all) = (self.db.family(family), None::<&[u8]>);
            // The C interface discards the status.
            self.db.rocks().compact_range_cf_opt(handle, all, all, &options);
            self.check_background(errors)?;
        }
        Ok(())
    }

    /// Reads all rows of a column family, so that RocksDB compares their checksums.
    fn read_all(&self, family: ColumnFamily) -> Result<()> {
        let snapshot = OwnedSnapshot::new(self.db.clone());
        let mut cursor = RangeCursor::new(&snapshot, family, (Bound::Unbounded, Bound::Unbounded));
        while cursor.next()?.is_some() {}
        Ok(())
    }

    /// Fails if a flush or a compaction has failed since their number was `before`, or if one has stopped the database.
    fn check_background(&self, before: u64) -> Result<()> {
        if let Some(damage) = self.db.log.damage.get() {
            return Err(Error::Corrupt(damage));
        }
        if self.property(BACKGROUND_ERRORS.as_c_str())? > before {
            let error = self.db.log.last_error();
            return Err(Error::Engine(
                error.unwrap_or_else(|| "a compaction failed".to_owned()),
            ));
        }
        // A stopped database compacts nothing, and only a write returns the reason.
        let written = self.db.rocks().write_opt(WriteBatch::default(), &self.write);
        written.map_err(|e| self.db.error(e))
    }
}

impl Backend for Engine {
    fn name(&self) -> Option<&'static str> {
        Some("rocksdb")
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.db.get(family, key, &self.read)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        // A flush becomes visible to readers after its entry in the manifest was synced.
        self.db.get(family, key, &self.read_durable)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        let snapshot = Arc::new(OwnedSnapshot::new(self.db.clone()));
        Ok(Arc::new(SharedSnapshot(snapshot)))
    }

    fn write(&self, batch: Batch) -> Result<()> {
        self.memory.add_written(batch.bytes());
        let mut out = WriteBatch::with_capacity_bytes(batch.bytes() + batch.ops().len() * ROW_OVERHEAD_BYTES);
        for op in batch.ops() {
            match op {
                Op::Put(family, key, value) => out.put_cf(self.db.family(*family), key, value),
                Op::Delete(family, key) => out.delete_cf(self.db.family(*family), key),
                // RocksDB returns an error if the end is before the start.
                Op::DeleteRange(family, start, end) if start < end => {
                    out.delete_range_cf(self.db.family(*family), start, end);
                }
                Op::DeleteRange(..) => {}
            }
        }
        self.fail_stop.guard(|| {
            let written = self
                .waits
                .writes
                .count(|| self.db.rocks().write_opt(out, &self.write));
            written.map_err(|e| self.db.error(e))
        })
    }

    fn flush(&self) -> Result<()> {
        let families: Vec<_> = self.db.families().collect();
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.fail_stop.guard(|| {
            let flushed = self
                .waits
                .flushes
                .count(|| self.db.rocks().flush_cfs_opt(&families, &options));
            flushed.map_err(|e| self.db.error(e))
        })
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        // There is no RocksDB WAL, so the links would not contain the memtables.
        self.flush()?;
        let checkpoint = Checkpoint::new(self.db.rocks()).map_err(runtime_error)?;
        checkpoint.create_checkpoint(dir).or_else(|error| {
            let text: &str = error.as_ref();
            let has_target = dir.parent().is_some_and(Path::is_dir);
            match has_target && text.contains(".sst: No such file or directory") {
                true => Err(self.db.log.damage.note(Error::Corrupt(text.to_owned()))),
                false if has_target && text.contains("while link file") => {
                    crate::copy::checkpoint(&self.db, dir)
                }
                false => Err(self.db.error(error)),
            }
        })?;
        sync_parent(dir).map_err(|e| Error::Engine(format!("{}: {e}", dir.display())))
    }

    fn defragment(&self) -> Result<()> {
        self.replaced.without(&self.db, || self.compact_all())
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        (family == ColumnFamily::Log)
            .then(|| tables::extents(&self.db))
            .transpose()
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.try_purge(family, keys, keep).map(drop)
    }

    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        match family {
            ColumnFamily::Log => tables::purge(&self.db, &self.purge, keys, keep),
            _ => Ok(true),
        }
    }

    fn maintain(&self) -> Result<()> {
        self.replaced.turn(&self.db)?;
        self.memory
            .end_interval(self.sum(TOTAL_SST_FILES_SIZE.as_c_str())?);
        tables::merge_small_files(&self.db)
    }

    fn verify(&self, scratch: &Path, pace: Pace<'_>) -> Result<Verified> {
        // A checkpoint has a copy of the manifest, which the open database never reads again.
        self.checkpoint(scratch)?;
        let verified = verify::checkpoint(scratch, Source::Disk, pace);
        let removed = fs::remove_dir_all(scratch);
        let verified = verified.map_err(|error| match error {
            Error::Corrupt(reason) => {
                // Names the file that stays, instead of its link.
                let store = self.db.rocks().path().to_string_lossy();
                let reason = reason.replace(&*scratch.to_string_lossy(), &store);
                self.db.log.damage.note(Error::Corrupt(reason))
            }
            error => error,
        })?;
        removed.map_err(|e| Error::Engine(format!("{}: {e}", scratch.display())))?;
        Ok(verified)
    }

    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        Some(|dir, pace| verify::checkpoint(dir, Source::Cache, pace))
    }

    fn damage(&self) -> Option<String> {
        self.db.log.damage.get()
    }

    fn trouble(&self) -> Trouble {
        // The only call that a member makes regularly, also while its writes are stopped.
        self.rate_limiter.check_clock();
        let is_set = |property: &CStr| self.property(property).is_ok_and(|value| value > 0);
        let mut trouble = self.db.log.trouble();
        trouble.is_stalled =
            is_set(IS_WRITE_STOPPED.as_c_str()) || is_set(ACTUAL_DELAYED_WRITE_RATE.as_c_str());
        trouble
    }

    fn reserve_memory(&self, bytes: usize) {
        self.memory.reserve(bytes);
    }

    fn expect_burst(&self) {
        self.memory.expect_burst();
    }

    fn sizes(&self) -> Result<Sizes> {
        let disk = self.sum(TOTAL_SST_FILES_SIZE.as_c_str())?;
        Ok(Sizes {
            disk,
            in_use: self.sum(ESTIMATE_LIVE_DATA_SIZE.as_c_str())?.min(disk),
            // The cache usage includes the memtables.
            memory: self.memory.cache.get_usage() as u64 + self.sum(ESTIMATE_TABLE_READERS_MEM.as_c_str())?,
        })
    }
}

/// A snapshot that other threads can read for the caller.
struct SharedSnapshot(Arc<OwnedSnapshot>);

impl Snapshot for SharedSnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.db().get(family, key, self.0.read())
    }

    fn get_many(&self, family: ColumnFamily, keys: &[&[u8]], visit: &mut ValueVisitor<'_>) {
        if keys.len() >= prefetch::KEYS_MIN && prefetch::waits_for_disk() {
            return prefetch::read(&self.0, family, keys, prefetch::THREADS, visit);
        }
        // Only scans look up so many records. Lookups in `current` come from many clients, which keep the cores busy.
        if family == ColumnFamily::Log
            && let parts @ 2.. = prefetch::parts_in_memory(keys.len())
        {
            return prefetch::read(&self.0, family, keys, parts, visit);
        }
        self.0.db().get_many(family, keys, self.0.read(), visit);
    }

    fn waits_for_disk(&self) -> bool {
        prefetch::waits_for_disk()
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        Ok(Box::new(RangeCursor::new(&self.0, family, bounds)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitioned_and_unpartitioned_files_can_be_mixed() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("store");
        for (round, files_bytes) in [0, u64::MAX, 0].into_iter().enumerate() {
            let store = open_with(&path, Settings::new(Options::default(), files_bytes)).unwrap();
            let mut batch = Batch::new();
            for n in (round as u32..30_000).step_by(3) {
                batch.put(
                    ColumnFamily::Current,
                    n.to_be_bytes().to_vec(),
                    vec![round as u8; 100],
                );
            }
            store.write(batch).unwrap();
            store.flush().unwrap();
            for n in 0..30_000u32 {
                let expected = (n as usize % 3 <= round).then(|| vec![(n % 3) as u8; 100]);
                assert_eq!(
                    store
                        .get(ColumnFamily::Current, &n.to_be_bytes())
                        .unwrap()
                        .as_deref(),
                    expected.as_deref()
                );
            }
        }
    }
}

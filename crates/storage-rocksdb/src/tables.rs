//! Rewrites chosen table files: to purge rows, and to merge small files.
//!
//! The files of `log` do not overlap, so RocksDB only ever moves them. Tombstones for old rows would end that: each new
//! file would overlap all others, and the whole history would be rewritten again and again.

use crate::db::Db;
use crate::error::error_of_text;
use bytes::Bytes;
use librocksdb_sys as ffi;
use parking_lot::Mutex;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};
use rocksdb::properties::AGGREGATED_TABLE_PROPERTIES;
use rocksdb::{AsColumnFamilyRef, AsRawPtr, CompactionDecision, LiveFile};
use std::ffi::{CStr, CString, c_char};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use storage::{ColumnFamily, Error, Extent, KeyFilter, Result};

/// The last of RocksDB's default seven levels. Only there does a removed row leave no tombstone.
const LAST_LEVEL: i32 = 6;
const OUTPUT_FILE_BYTES_MAX: u64 = 64 << 20;

/// RocksDB's own compactions may take the same files. They usually only move them.
const ATTEMPTS: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Files below this size are merged once enough of them are neighbours. RocksDB leaves them if they do not overlap.
const SMALL_FILE_BYTES: usize = 1 << 20;
const MERGED_FILES: RangeInclusive<usize> = 8..=64;

/// The purge in progress, which compactions of `log` ask about each row.
#[derive(Clone, Default)]
pub(crate) struct ActivePurge(Arc<Mutex<Purge>>);

#[derive(Clone, Default)]
pub(crate) struct Purge {
    keys: Option<RangeInclusive<Bytes>>,
    keep: Option<KeyFilter>,
}

impl ActivePurge {
    fn set(&self, purge: Purge) {
        *self.0.lock() = purge;
    }
}

impl CompactionFilterFactory for ActivePurge {
    type Filter = Purge;

    fn create(&mut self, _context: CompactionFilterContext) -> Purge {
        self.0.lock().clone()
    }

    fn name(&self) -> &CStr {
        c"purge"
    }
}

impl CompactionFilter for Purge {
    fn filter(&mut self, _level: u32, key: &[u8], _value: &[u8]) -> CompactionDecision {
        let is_within = self
            .keys
            .as_ref()
            .is_some_and(|keys| &keys.start()[..] <= key && key <= &keys.end()[..]);
        match is_within && !self.keep.as_ref().is_some_and(|keep| keep(key)) {
            true => CompactionDecision::Remove,
            false => CompactionDecision::Keep,
        }
    }

    fn name(&self) -> &CStr {
        c"purge"
    }
}

/// Returns the files of `log`.
pub(crate) fn extents(db: &Db) -> Result<Vec<Extent>> {
    let extent = |file: &LiveFile| Extent {
        keys: keys_of(file),
        // RocksDB reads this number from a few files at a start, and at each flush.
        rows: Some(file.num_entries).filter(|rows| *rows > 0),
        bytes: file.size as u64,
    };
    Ok(files(db, ColumnFamily::Log)?.iter().map(extent).collect())
}

/// Purges rows of `log`. Returns false if a compaction holds their files.
pub(crate) fn purge(
    db: &Db,
    active: &ActivePurge,
    keys: &RangeInclusive<Bytes>,
    keep: Option<KeyFilter>,
) -> Result<bool> {
    if keep.is_none() {
        // Removes the files within the range without reading them, except for those of level 0.
        let removed =
            db.rocks()
                .delete_file_in_range_cf(db.family(ColumnFamily::Log), keys.start(), keys.end());
        removed.map_err(|error| db.error(error))?;
    }
    active.set(Purge {
        keys: Some(keys.clone()),
        keep,
    });
    let result = rewrite_overlapping(db, keys);
    active.set(Purge::default());
    result
}

#[expect(
    clippy::disallowed_methods,
    reason = "RocksDB does not signal the end of a compaction"
)]
fn rewrite_overlapping(db: &Db, keys: &RangeInclusive<Bytes>) -> Result<bool> {
    for _ in 0..ATTEMPTS {
        let mut files = files(db, ColumnFamily::Log)?;
        files.retain(|file| {
            let own = keys_of(file);
            own.start() <= keys.end() && keys.start() <= own.end()
        });
        if files.is_empty() || rewrite(db, ColumnFamily::Log, &files, LAST_LEVEL)? {
            return Ok(true);
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    Ok(false)
}

/// Returns false if the files of a column family have no deletions and do not overlap, so that a compaction would only copy them.
pub(crate) fn may_have_garbage(db: &Db, family: ColumnFamily) -> Result<bool> {
    let mut keys: Vec<RangeInclusive<Bytes>> = files(db, family)?.iter().map(keys_of).collect();
    keys.sort_unstable_by(|one, other| one.start().cmp(other.start()));
    if keys.windows(2).any(|pair| pair[0].end() >= pair[1].start()) {
        return Ok(true);
    }
    // Unlike the list of files, this reads the properties of those that were not opened yet.
    let totals = db
        .rocks()
        .property_value_cf(db.family(family), AGGREGATED_TABLE_PROPERTIES)
        .map_err(|error| db.error(error))?
        .unwrap_or_default();
    let has = |total: &str| totals.split("; ").any(|found| found == total);
    Ok(!(has("# deletions=0") && has("# range deletions=0")))
}

/// Merges one run of small files in each column family.
pub(crate) fn merge_small_files(db: &Db) -> Result<()> {
    for family in ColumnFamily::ALL {
        let files = files(db, family)?;
        // RocksDB compacts level 0 by the number of its files.
        let is_small = |file: &LiveFile| file.level > 0 && file.size < SMALL_FILE_BYTES;
        let mut runs = files.chunk_by(|one, next| one.level == next.level && is_small(one) && is_small(next));
        if let Some(run) = runs.find(|run| run.len() >= *MERGED_FILES.start()) {
            rewrite(
                db,
                family,
                &run[..run.len().min(*MERGED_FILES.end())],
                run[0].level,
            )?;
        }
    }
    Ok(())
}

/// Returns the files of a column family, by level and then by key.
fn files(db: &Db, family: ColumnFamily) -> Result<Vec<LiveFile>> {
    let mut files = db.rocks().live_files().map_err(|error| db.error(error))?;
    files.retain(|file| file.column_family_name == family.name());
    files.sort_unstable_by(|one, other| (one.level, &one.start_key).cmp(&(other.level, &other.start_key)));
    Ok(files)
}

fn keys_of(file: &LiveFile) -> RangeInclusive<Bytes> {
    let key = |key: &Option<Vec<u8>>| Bytes::from(key.clone().unwrap_or_default());
    key(&file.start_key)..=key(&file.end_key)
}

/// Calls `DB::CompactFiles`, which the crate `rocksdb` does not offer. Returns false if another compaction has taken or
/// moved one of the files.
fn rewrite(db: &Db, family: ColumnFamily, files: &[LiveFile], level: i32) -> Result<bool> {
    let names: Result<Vec<CString>, _> = files.iter().map(|file| CString::new(&*file.name)).collect();
    let names = names.map_err(|error| Error::Engine(error.to_string()))?;
    let pointers: Vec<*const c_char> = names.iter().map(|name| name.as_ptr()).collect();
    let mut error: *mut c_char = std::ptr::null_mut();
    // SAFETY: the database, its column family and the names outlive the call, and the options exist only within this
    // block. RocksDB accepts null for the three results that are not needed.
    unsafe {
        let options = ffi::rocksdb_compaction_options_create();
        ffi::rocksdb_compaction_options_set_output_file_size_limit(options, OUTPUT_FILE_BYTES_MAX);
        ffi::rocksdb_compact_files_cf(
            db.rocks().as_raw_ptr(),
            db.family(family).inner(),
            options,
            pointers.as_ptr(),
            pointers.len(),
            level,
            0,
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            std::ptr::null_mut(),
            &raw mut error,
        );
        ffi::rocksdb_compaction_options_destroy(options);
    }
    if error.is_null() {
        return Ok(true);
    }
    // SAFETY: RocksDB has stored a string that ends with NUL and that the caller must free. It is copied first.
    let text = unsafe {
        let text = CStr::from_ptr(error).to_string_lossy().into_owned();
        ffi::rocksdb_free(error.cast());
        text
    };
    let is_gone = text.contains("does not exist in column family") || text.contains("to up level");
    match is_gone || text.starts_with("Operation aborted") {
        true => Ok(false),
        false => Err(db.log.damage.note(error_of_text(text))),
    }
}

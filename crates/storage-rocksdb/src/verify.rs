//! Compares the checksums of all blocks of a checkpoint.
//!
//! A scan would not do: it skips filters and shadowed files, and takes blocks from the cache instead of the disk.

use crate::error::{open_error, unconfirmed_error};
use crate::manifest;
use librocksdb_sys as ffi;
use rocksdb::{AsRawPtr, DB};
use std::ffi::{CStr, c_char, c_int};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use storage::{Error, Pace, Result, Verified, read_with_retry};

/// Interval at which the pace is asked whether to continue.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// `RateLimiter::Mode::kReadsOnly`, `Env::IO_LOW`, and RocksDB's defaults of a rate limiter.
const READS_ONLY: c_int = 0;
const IO_LOW: c_int = 0;
const REFILL_MICROSECONDS: i64 = 100_000;
const FAIRNESS: i32 = 10;

/// Size of one read. RocksDB's default begins with single blocks.
const READ_BYTES: usize = 256 << 10;

/// Source of the bytes that are verified.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// The page cache if it has them, as for any other reader of the files.
    Cache,
    /// The disk, if the file system allows it. The page cache can hide damage until the next boot.
    Disk,
}

/// Verifies the checkpoint in `dir`.
pub(crate) fn checkpoint(dir: &Path, source: Source, pace: Pace<'_>) -> Result<Verified> {
    if !(pace.pause)(Duration::ZERO) {
        return Ok(Verified::Interrupted);
    }
    let (sender, receiver) = channel();
    let (owned, rate) = (dir.to_owned(), pace.bytes_per_second);
    // RocksDB cannot be interrupted. After an interruption, the thread ends at the next file that has been removed.
    let thread = std::thread::Builder::new().name("verify-tables".to_owned());
    let spawned = thread.spawn(move || {
        // The second pass has the same source, because the page cache may still have what the disk has lost.
        let verify = |source| read_with_retry(|| verify(&owned, source, rate));
        let result = match verify(source) {
            Err(Error::Engine(text)) if source == Source::Disk && rejects_direct_reads(&text) => {
                verify(Source::Cache)
            }
            result => result,
        };
        let _ = sender.send(result);
    });
    spawned.map_err(|error| Error::Engine(format!("cannot start a thread: {error}")))?;
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return result.map(|bytes| Verified::Intact { bytes }),
            Err(RecvTimeoutError::Timeout) if (pace.pause)(Duration::ZERO) => {}
            Err(RecvTimeoutError::Timeout) => return Ok(Verified::Interrupted),
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Error::Engine("the verification panicked".to_owned()));
            }
        }
    }
}

/// Returns whether a status can come from a file system without `O_DIRECT`: EINVAL, EOPNOTSUPP, or RocksDB's own check.
fn rejects_direct_reads(text: &str) -> bool {
    text.contains("Invalid argument") || text.contains("not supported")
}

/// Returns the size of the files.
fn verify(dir: &Path, source: Source, bytes_per_second: Option<u64>) -> Result<u64> {
    if let Some(corruption) = manifest::find_corruption(dir).map_err(|e| open_error(dir, e))? {
        return Err(Error::Corrupt(corruption));
    }
    let mut options = rocksdb::Options::default();
    options.set_max_open_files(32);
    options.set_skip_stats_update_on_db_open(true);
    options.set_use_direct_reads(source == Source::Disk);
    if let Some(rate) = bytes_per_second {
        let rate = i64::try_from(rate.max(1024)).unwrap_or(i64::MAX);
        // SAFETY: `options` is alive and not shared. It takes its own reference to the limiter, so ours can be dropped.
        unsafe {
            let limiter = ffi::rocksdb_ratelimiter_create_with_mode(
                rate,
                REFILL_MICROSECONDS,
                FAIRNESS,
                READS_ONLY,
                false,
            );
            ffi::rocksdb_options_set_ratelimiter(options.as_raw_ptr(), limiter);
            ffi::rocksdb_ratelimiter_destroy(limiter);
        }
    }
    let failed = |error: rocksdb::Error| unconfirmed_error(error.into_string());
    let families = DB::list_cf(&options, dir).map_err(failed)?;
    let db = DB::open_cf_for_read_only(&options, dir, families, false).map_err(failed)?;
    verify_tables(&db)?;
    let files = db.live_files().map_err(failed)?;
    Ok(files.iter().map(|file| file.size as u64).sum())
}

/// Calls `DB::VerifyChecksum`, which the crate `rocksdb` does not offer.
fn verify_tables(db: &DB) -> Result<()> {
    let mut error: *mut c_char = std::ptr::null_mut();
    // SAFETY: `db` is open during the call, and the options exist only within this block.
    unsafe {
        let read = ffi::rocksdb_readoptions_create();
        ffi::rocksdb_readoptions_set_rate_limiter_priority(read, IO_LOW);
        ffi::rocksdb_readoptions_set_readahead_size(read, READ_BYTES);
        ffi::rocksdb_verify_checksum_with_options(db.as_raw_ptr(), read, &raw mut error);
        ffi::rocksdb_readoptions_destroy(read);
    }
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: RocksDB has stored a string that ends with NUL and that the caller must free. It is copied first.
    let text = unsafe {
        let text = CStr::from_ptr(error).to_string_lossy().into_owned();
        ffi::rocksdb_free(error.cast());
        text
    };
    Err(unconfirmed_error(text))
}

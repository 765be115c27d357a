//! Keeps the store writable after a compaction has met a damaged file.
//!
//! RocksDB would reject all further writes, and the member would stop although its cluster may need its vote. A failed
//! compaction changes nothing, and RocksDB repeats it every second. New files pile up meanwhile, until RocksDB makes writes
//! wait. They would wait for ever, so the error counts from then on.

use librocksdb_sys as ffi;
use parking_lot::Mutex;
use rocksdb::AsRawPtr;
use std::ffi::{CStr, c_char, c_void};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// `BackgroundErrorReason::kCompaction`.
const COMPACTION: u32 = 1;
/// Time after which a write or a flush counts as blocked by the failing compaction.
const BLOCKED_AFTER: Duration = Duration::from_secs(5);

/// The writes and flushes of one database.
#[derive(Default)]
pub(crate) struct Waits {
    pub(crate) writes: Calls,
    pub(crate) flushes: Calls,
}

/// Counts calls, so that another thread can tell whether they make progress.
#[derive(Default)]
pub(crate) struct Calls {
    begun: AtomicU64,
    ended: AtomicU64,
    /// The value of `ended` while a call was running, and the time at which that was first seen.
    seen: Mutex<Option<(u64, Instant)>>,
}

impl Calls {
    pub(crate) fn count<T>(&self, call: impl FnOnce() -> T) -> T {
        self.begun.fetch_add(1, Relaxed);
        let result = call();
        self.ended.fetch_add(1, Relaxed);
        result
    }

    fn is_blocked(&self, now: Instant) -> bool {
        let (ended, mut seen) = (self.ended.load(Relaxed), self.seen.lock());
        let since = seen
            .filter(|(before, _)| *before == ended)
            .map_or(now, |(_, since)| since);
        *seen = (self.begun.load(Relaxed) > ended).then_some((ended, since));
        now >= since + BLOCKED_AFTER
    }
}

/// Adds the listener to the options of a database.
pub(crate) fn tolerate(options: &mut rocksdb::Options) -> Arc<Waits> {
    let waits = Arc::new(Waits::default());
    let state = Arc::into_raw(waits.clone()).cast_mut().cast();
    // SAFETY: the options own the listener, which owns `state` until it calls `release`. RocksDB calls every function, so none
    // may be missing.
    unsafe {
        let listener = ffi::rocksdb_eventlistener_create(
            state,
            Some(release),
            Some(ignore_job),
            Some(ignore_job),
            Some(ignore_job),
            Some(ignore_job),
            Some(ignore),
            Some(ignore),
            Some(ignore_job),
            Some(on_error),
            Some(ignore),
            Some(ignore),
        );
        ffi::rocksdb_options_add_eventlistener(options.as_raw_ptr(), listener);
    }
    waits
}

extern "C" fn ignore<T>(_state: *mut c_void, _info: *const T) {}

extern "C" fn ignore_job<T>(_state: *mut c_void, _db: *mut ffi::rocksdb_t, _info: *const T) {}

unsafe extern "C" fn release(state: *mut c_void) {
    // SAFETY: `state` comes from `Arc::into_raw`, and the listener calls this once, as its last call.
    drop(unsafe { Arc::from_raw(state.cast::<Waits>()) });
}

unsafe extern "C" fn on_error(state: *mut c_void, reason: u32, status: *mut ffi::rocksdb_status_ptr_t) {
    let mut text: *mut c_char = std::ptr::null_mut();
    // SAFETY: `status` is valid during this call. For an error, RocksDB stores a string that ends with NUL and that the caller
    // must free. `state` lives as long as the listener.
    let (is_damage, waits) = unsafe {
        ffi::rocksdb_status_ptr_get_error(status, &raw mut text);
        let is_damage = !text.is_null() && CStr::from_ptr(text).to_bytes().starts_with(b"Corruption: ");
        ffi::rocksdb_free(text.cast());
        (is_damage, &*state.cast::<Waits>())
    };
    #[expect(clippy::disallowed_methods, reason = "RocksDB's threads have no other clock")]
    let now = Instant::now();
    let is_blocked = waits.writes.is_blocked(now) | waits.flushes.is_blocked(now);
    if reason == COMPACTION && is_damage && !is_blocked {
        // SAFETY: as above.
        unsafe { ffi::rocksdb_reset_status(status) };
    }
}

//! Keeps RocksDB's rate limiter working after the wall clock was set back.
//!
//! The limiter waits for its next refill until a time of the wall clock. A flush that waits while that clock is set back by an
//! hour therefore takes an hour, and all writes soon stop. Any other request ends the wait, but the C interface has no
//! function for one.

use parking_lot::Mutex;
use rocksdb::{DB, Env, Options, WriteBufferManager};
use std::time::{Duration, Instant, SystemTime};

/// Shorter steps of the clock only cause a pause of their length.
const STEP_MIN: Duration = Duration::from_millis(500);

/// Requests after each step. One that arrives before the next refill waits as well.
const REQUESTS: u8 = 4;

pub(crate) struct RateLimiter {
    /// Shares the limiter with the store.
    options: Options,
    /// The clocks at the last check, and the number of requests that are due.
    state: Mutex<((Instant, SystemTime), u8)>,
}

#[expect(clippy::disallowed_methods, reason = "compares the two clocks")]
fn now() -> (Instant, SystemTime) {
    (Instant::now(), SystemTime::now())
}

impl RateLimiter {
    pub(crate) fn of(options: &Options) -> RateLimiter {
        RateLimiter {
            options: options.clone(),
            state: Mutex::new((now(), 0)),
        }
    }

    /// Ends all waits if the wall clock was set back. Must be called regularly.
    pub(crate) fn check_clock(&self) {
        let (now, (before, due)) = (now(), &mut *self.state.lock());
        let expected = before.1 + now.0.saturating_duration_since(before.0);
        *before = now;
        if expected.duration_since(now.1).is_ok_and(|step| step >= STEP_MIN) {
            *due = REQUESTS;
        }
        if *due > 0 {
            *due -= 1;
            let options = self.options.clone();
            let _ = std::thread::Builder::new().spawn(|| {
                if let Err(error) = request(options) {
                    tracing::warn!(%error, "the clock was set back, and flushes may pause for as long");
                }
            });
        }
    }
}

/// Writes a table of a database in memory. A recovery does that on this thread, and not on that of the flushes.
fn request(mut options: Options) -> Result<(), rocksdb::Error> {
    options.set_env(&Env::mem_env()?);
    options.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager(0, false));
    DB::open(&options, "/clock")?.put("key", "")?;
    DB::open(&options, "/clock").map(drop)
}

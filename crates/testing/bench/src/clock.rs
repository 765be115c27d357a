//! The clock of the generator: nanoseconds since its start, common to all threads.

use std::sync::OnceLock;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Time in nanoseconds, since the start or as a duration.
pub(crate) type Nanos = u64;

/// One second.
pub(crate) const SECOND: Nanos = 1_000_000_000;

/// Returns the current time.
#[expect(clippy::disallowed_methods, reason = "a load generator measures time")]
pub(crate) fn now() -> Nanos {
    static START: OnceLock<Instant> = OnceLock::new();
    START.get_or_init(Instant::now).elapsed().as_nanos() as Nanos
}

/// Returns the milliseconds since 1970, for times that another process compares with its own.
#[expect(clippy::disallowed_methods, reason = "a load generator measures time")]
pub(crate) fn unix_millis() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64
}

/// Converts seconds to nanoseconds.
pub(crate) fn seconds(seconds: f64) -> Nanos {
    (seconds * SECOND as f64) as Nanos
}

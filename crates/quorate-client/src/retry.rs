//! Pauses of random length.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// The longest pause before a retry. It is far below any TTL, so that leases are renewed soon after an outage.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Waits for a moment of random length, so that the programs of a fleet do not all return at once.
pub(crate) async fn pause() {
    jitter(PAUSE_MAX).await;
}

/// Waits for at least a tenth of `limit`.
pub(crate) async fn jitter(limit: Duration) {
    tokio::time::sleep(limit / 1000 * (100 + (random() % 900) as u32)).await;
}

/// The keys of the standard hasher come from the operating system, and differ for each instance.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(())
}

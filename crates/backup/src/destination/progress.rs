//! Tells a slow operation from a stalled one.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Slowest link that is supported, in bytes per second.
const RATE_MIN: u64 = 16 << 10;

/// Returns the time that the slowest link needs for an upload.
pub(crate) fn transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / RATE_MIN)
}

/// Signs of life of a long operation.
#[derive(Default)]
pub(crate) struct Progress {
    has_advanced: AtomicBool,
    is_local: AtomicBool,
}

impl Progress {
    pub(crate) fn advance(&self) {
        self.has_advanced.store(true, Relaxed);
    }

    /// Returns whether the operation has advanced since the last call.
    pub(crate) fn has_advanced(&self) -> bool {
        self.has_advanced.swap(false, Relaxed) || self.is_local.load(Relaxed)
    }

    /// Waits for work of this member. The hash of a large store can take longer than any request.
    pub(crate) async fn locally<T>(&self, work: impl Future<Output = T>) -> T {
        self.is_local.store(true, Relaxed);
        let result = work.await;
        self.is_local.store(false, Relaxed);
        self.advance();
        result
    }

    /// Ends a wait of [`Progress::locally`] whose future was dropped.
    pub(crate) fn cancel(&self) {
        self.is_local.store(false, Relaxed);
    }

    /// Waits for an upload. The time that a slow link needs for its bytes does not count as a stall.
    pub(crate) async fn sending<T>(&self, bytes: u64, upload: impl Future<Output = T>) -> T {
        let mut upload = std::pin::pin!(upload);
        match self
            .locally(tokio::time::timeout(transfer_time(bytes), &mut upload))
            .await
        {
            Ok(result) => result,
            Err(_) => upload.await,
        }
    }
}

//! Delays new calls while the client does not read.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// State of a client's socket. New calls wait while it accepts no data, because their responses would pile up.
#[derive(Default)]
pub(crate) struct Backpressure {
    is_blocked: AtomicBool,
    released: Notify,
}

impl Backpressure {
    /// Returns whether the socket accepts no data at the moment.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    /// Resolves when the socket accepts data.
    pub(crate) async fn released(&self) {
        while self.is_blocked.load(Ordering::Relaxed) {
            let released = self.released.notified();
            if self.is_blocked.load(Ordering::Acquire) {
                released.await;
            }
        }
    }

    /// Sets whether the socket accepts no data.
    pub(crate) fn set(&self, is_blocked: bool) {
        if self.is_blocked.load(Ordering::Relaxed) != is_blocked {
            self.is_blocked.store(is_blocked, Ordering::Release);
            self.released.notify_waiters();
        }
    }
}

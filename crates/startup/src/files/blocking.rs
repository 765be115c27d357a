//! Work with files inside an asynchronous task.

use std::cell::Cell;
use tokio::runtime::{Handle, RuntimeFlavor};

thread_local! {
    static HAS_BLOCKED: Cell<bool> = const { Cell::new(false) };
}

/// Runs work that uses the disk, without keeping the other tasks of a runtime with several threads waiting.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => {
            HAS_BLOCKED.set(true);
            tokio::task::block_in_place(work)
        }
        _ => work(),
    }
}

/// Lets a runtime cancel this task if it has shut down during [`blocking`]. A timer would panic then.
pub(crate) async fn yield_after_blocking() {
    // A yield wakes another thread.
    if HAS_BLOCKED.take() {
        tokio::task::yield_now().await;
    }
}

//! The pace and the log of loops that wait for other pods.

use std::time::Duration;
use tracing::info;

/// Pause between two attempts.
pub(super) const ROUND: Duration = Duration::from_secs(1);

/// Log of a loop, which omits a message that it has just written.
#[derive(Default)]
pub(super) struct Progress {
    last: String,
}

impl Progress {
    pub(super) fn log(&mut self, message: String) {
        if message != self.last {
            info!("{message}");
            self.last = message;
        }
    }
}

//! Retries that outlast any outage.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// The longest pause before a retry. It is far below any TTL, so that leases are renewed soon after an outage.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The calls of one client that wait for its cluster. They take turns, so a thousand cost no more than one.
#[derive(Default)]
pub(crate) struct Retries {
    turn: Mutex<()>,
    answered: Notify,
}

impl Retries {
    /// Repeats a call for as long as its error is transient. It must be safe to execute twice.
    pub(crate) async fn persist<A, F>(&self, mut call: impl FnMut() -> F) -> client::Result<A>
    where
        F: Future<Output = client::Result<A>>,
    {
        let mut turn = None;
        loop {
            // Boxed, because the state of a call would stay allocated for as long as a registration lives.
            let result = Box::pin(call()).await;
            drop(turn);
            if !result.as_ref().is_err_and(client::Error::is_transient) {
                self.answered.notify_waiters();
                return result;
            }
            turn = tokio::select! {
                turn = self.turn.lock() => Some(turn),
                () = self.answered.notified() => None,
            };
            pause().await;
        }
    }
}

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

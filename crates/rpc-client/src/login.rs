//! One login for all calls whose token was rejected. After a restart of the cluster, that is every watch and every lease
//! of a client, and each login costs a member a password hash.

use crate::Result;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Time after which a call stops waiting for the login of another, whose connection may be dead.
const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Logins {
    count: AtomicU64,
    /// Guards no data, so a panic leaves nothing half done. Users rely on `Client` being unwind safe.
    turn: AssertUnwindSafe<tokio::sync::Mutex<()>>,
    doubted: std::sync::Mutex<Option<Instant>>,
}

impl Logins {
    /// Returns the number of logins so far. Read it before the token.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    /// Returns whether a timeout may cause another login. A cluster that is merely slow must not get many.
    pub(crate) fn may_doubt(&self) -> bool {
        let mut doubted = self
            .doubted
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let may = doubted.is_none_or(|time| time.elapsed() >= 3 * PATIENCE);
        if may {
            *doubted = Some(Instant::now());
        }
        may
    }

    /// Runs `login`, unless another one has succeeded since `count` was read.
    pub(crate) async fn renew(&self, count: u64, login: impl Future<Output = Result<()>>) -> Result<()> {
        let _turn = tokio::time::timeout(PATIENCE, self.turn.lock()).await;
        if self.count() == count {
            login.await?;
            self.count.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }
}

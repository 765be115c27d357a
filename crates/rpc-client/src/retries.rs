//! Calls that outlast any outage, at a cost that does not depend on their number.

use crate::{Error, Result};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, Semaphore};

/// The longest pause before a retry. It is far below any TTL.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The kind of a background call. It never waits behind a call of another kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    /// A small read or write.
    Ordinary,
    /// The release of a lock or a lease, for which others are waiting.
    Release,
    /// A page of a large read.
    Bulk,
}

/// The background calls of one client.
pub(crate) struct Retries([Queue; 3]);

struct Queue {
    slots: Semaphore,
    /// Whether the last attempt has failed. The calls then take turns, until one of them gets an answer.
    is_failing: AtomicBool,
    turn: Mutex<()>,
    answered: Notify,
}

impl Default for Retries {
    /// Together, the lanes leave room for other calls on a connection with 100 streams, which is common with proxies.
    fn default() -> Retries {
        Retries([32, 16, 8].map(|slots| Queue {
            slots: Semaphore::new(slots),
            is_failing: AtomicBool::new(false),
            turn: Mutex::new(()),
            answered: Notify::new(),
        }))
    }
}

impl Retries {
    pub(crate) async fn persist<A, F>(&self, lane: Lane, mut call: impl FnMut() -> F) -> Result<A>
    where
        F: Future<Output = Result<A>>,
    {
        let queue = &self.0[lane as usize];
        loop {
            let _slot = queue.slots.acquire().await;
            let answered = queue.answered.notified();
            let _turn = match queue.is_failing.load(Ordering::SeqCst) {
                false => None,
                true => tokio::select! {
                    turn = queue.turn.lock() => Some(turn),
                    () = answered => None,
                },
            };
            // Boxed, because the state of a call would stay allocated for as long as its handle lives.
            let result = Box::pin(call()).await;
            let has_failed = result.as_ref().is_err_and(Error::is_transient);
            let was_failing = queue.is_failing.swap(has_failed, Ordering::SeqCst);
            if !has_failed {
                if was_failing {
                    queue.answered.notify_waiters();
                }
                return result;
            }
            // Of random length, so that the programs of a fleet do not all return at once.
            tokio::time::sleep(PAUSE_MAX / 1000 * (100 + (random() % 900) as u32)).await;
        }
    }
}

/// The keys of the standard hasher come from the operating system, and differ for each instance.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use std::cell::Cell;
    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn an_outage_costs_as_much_with_thousands_of_calls_as_with_few() {
        let (retries, began) = (Retries::default(), Instant::now());
        let (failures, running, most) = (Cell::new(0), Cell::new(0), Cell::new(0));
        let call = || async {
            running.set(running.get() + 1);
            most.set(most.get().max(running.get()));
            sleep(Duration::from_millis(1)).await;
            running.set(running.get() - 1);
            let is_down = began.elapsed() < Duration::from_secs(10);
            failures.set(failures.get() + u32::from(is_down));
            if is_down { Err(Error::Timeout) } else { Ok(()) }
        };
        let results = join_all((0..2000).map(|_| retries.persist(Lane::Ordinary, call))).await;
        assert!(results.iter().all(Result::is_ok));
        assert!(failures.get() < 250 && most.get() == 32, "{failures:?}, {most:?}");
        assert!(began.elapsed() < Duration::from_secs(11));
    }

    #[tokio::test(start_paused = true)]
    async fn a_release_does_not_wait_behind_pages() {
        let retries = Retries::default();
        let pages = (0..100).map(|_| retries.persist(Lane::Bulk, std::future::pending::<Result<()>>));
        let release = retries.persist(Lane::Release, || async { Ok(()) });
        tokio::select! {
            biased;
            _ = join_all(pages) => unreachable!(),
            released = tokio::time::timeout(Duration::from_secs(1), release) => assert!(released.is_ok()),
        }
    }
}

//! Limits the calls that wait to find out whether their token is valid.
//!
//! Anyone can make up such a token. Each connection may have a few calls without any charge, so the client memory alone does
//! not stop thousands of connections from doing so.

use model::Rejection;
use std::sync::atomic::{AtomicUsize, Ordering};

/// More than a waiting call takes.
const WAITER_BYTES: usize = 32 << 10;
/// Enough for the clients of a restarted member, however little memory they are given.
const WAITERS_MIN: usize = 1024;

/// Shared by all RPC threads, because the memory limit applies to the whole process.
static WAITERS: AtomicUsize = AtomicUsize::new(0);

/// A call that counts as waiting until this is dropped.
pub(super) struct TokenWaiter<'a>(&'a AtomicUsize);

impl TokenWaiter<'_> {
    /// Fails if the waiting calls would take more than `memory_limit`.
    pub(super) fn enter(memory_limit: usize) -> Result<TokenWaiter<'static>, Rejection> {
        TokenWaiter::count_in(&WAITERS, memory_limit)
    }

    fn count_in(waiters: &AtomicUsize, memory_limit: usize) -> Result<TokenWaiter<'_>, Rejection> {
        let others = waiters.fetch_add(1, Ordering::Relaxed);
        let waiter = TokenWaiter(waiters);
        if others >= WAITERS_MIN.max(memory_limit / WAITER_BYTES) {
            return Err(Rejection::TooManyRequests);
        }
        Ok(waiter)
    }
}

impl Drop for TokenWaiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_memory_and_a_rejection_takes_no_place() {
        let waiters = AtomicUsize::new(0);
        for (memory_limit, expected) in [(0, 1024), (64 << 20, 2048), (0, 1024)] {
            let enter = || TokenWaiter::count_in(&waiters, memory_limit).ok();
            assert_eq!(Vec::from_iter(std::iter::from_fn(enter)).len(), expected);
        }
    }
}

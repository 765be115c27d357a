//! Limits the calls that one client connection has at the cluster.
//!
//! Members see the proxy as one client. They hold a response until the proxy has received it, and reject all calls of
//! the proxy when they hold too many.

use admission::memory::ConnectionMemory;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Calls of one connection at the cluster. With a round trip of 5 ms, it can make 25,000 calls a second.
const CALLS_MAX: usize = 128;
/// Number of entries from which those of idle connections are removed.
const PRUNE_FROM: usize = 1024;

/// The queues of all connections.
#[derive(Default)]
pub(crate) struct Turns(Mutex<Queues>);

#[derive(Default)]
struct Queues {
    /// By the address of the connection's memory. A queue lives while a call waits in it or has its turn.
    by_connection: HashMap<usize, Weak<Semaphore>>,
    /// Number of entries after the last pruning.
    pruned_len: usize,
}

impl Turns {
    /// Waits until the connection may send another call. The turn lasts until the result is dropped.
    pub(crate) async fn take(&self, connection: &Arc<ConnectionMemory>) -> Option<OwnedSemaphorePermit> {
        self.queue(Arc::as_ptr(connection).addr())
            .acquire_owned()
            .await
            .ok()
    }

    fn queue(&self, connection: usize) -> Arc<Semaphore> {
        let queues = &mut *self.0.lock();
        if queues.by_connection.len() >= PRUNE_FROM.max(2 * queues.pruned_len) {
            queues.by_connection.retain(|_, queue| queue.strong_count() > 0);
            queues.pruned_len = queues.by_connection.len();
        }
        let entry = queues.by_connection.entry(connection).or_default();
        entry.upgrade().unwrap_or_else(|| {
            let queue = Arc::new(Semaphore::new(CALLS_MAX));
            *entry = Arc::downgrade(&queue);
            queue
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_connection_keeps_its_queue_and_idle_ones_are_forgotten() {
        let turns = Turns::default();
        let taken: Vec<_> = (0..CALLS_MAX)
            .map(|_| turns.queue(0).try_acquire_owned().unwrap())
            .collect();
        for other in 1..10 * PRUNE_FROM {
            assert!(turns.queue(other).try_acquire_owned().is_ok());
        }
        assert!(turns.0.lock().by_connection.len() <= PRUNE_FROM);
        assert!(turns.queue(0).try_acquire_owned().is_err());
        drop(taken);
        assert!(turns.queue(0).try_acquire_owned().is_ok());
    }
}

//! Charges the queued responses of a stream to its client. Without memory, its watchers wait instead of failing.

use super::Watches;
use admission::memory::{ConnectionMemory, QueueCharge, SMALL_BYTES};
use std::sync::Arc;
use tokio::task::JoinSet;

/// The memory of one stream's queue.
pub(super) struct QueueMemory {
    charge: Arc<QueueCharge>,
    /// The task that waits for memory. It ends with the stream.
    waiting: Option<JoinSet<()>>,
}

impl QueueMemory {
    pub(super) fn new(connection: Arc<ConnectionMemory>) -> QueueMemory {
        QueueMemory {
            charge: Arc::new(QueueCharge::new(connection)),
            waiting: None,
        }
    }

    /// Adds `more` bytes to a queue of `queued`. If that fails, tells `watches` when the stream can try again.
    pub(super) fn grow(&mut self, queued: usize, more: usize, watches: &Arc<Watches>, stream: u64) -> bool {
        // A watcher that pauses needs a new watch at the cluster, so queues are not limited to spare memory as in a member.
        if queued + more < SMALL_BYTES || self.charge.resize(queued + more, true) {
            return true;
        }
        let (charge, watches) = (Arc::clone(&self.charge), Arc::clone(watches));
        self.waiting.insert(JoinSet::new()).spawn(async move {
            charge.wait_for(more).await;
            watches.update(|hub| hub.memory_available(stream));
            charge.expire_credit().await;
        });
        false
    }

    /// Notes that the client has taken a response.
    pub(super) fn shrink(&self, queued: usize) {
        self.charge
            .resize(if queued < SMALL_BYTES { 0 } else { queued }, false);
    }
}

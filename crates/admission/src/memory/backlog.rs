//! The data that the kernel holds for a client. It is charged like the responses that it came from, and shows whether the
//! client reads, whatever its protocol.
//!
//! cgroup v2 counts these send queues toward the member's memory. `TCP_NOTSENT_LOWAT` limits only their unsent part, since
//! a smaller buffer would slow down distant clients.

use super::account::Claim;
use super::charge::Charge;
use super::connection::ConnectionMemory;
use std::sync::Arc;

/// Less is neither charged, nor does it count as reading.
const STEP: usize = 8 << 10;

/// Follows the send queue of one connection. The caller asks the kernel for its size.
pub struct Backlog {
    connection: Arc<ConnectionMemory>,
    charge: Option<Charge>,
    /// Size of the queue at the last update.
    queued: usize,
    /// Bytes written since the last update.
    written: usize,
    /// Bytes that the client has acknowledged since it last counted as reading.
    delivered: usize,
    /// Whether it has acknowledged any in the current interval.
    has_moved: bool,
    is_paused: bool,
}

impl Backlog {
    /// Starts with an empty queue.
    pub fn new(connection: Arc<ConnectionMemory>) -> Backlog {
        Backlog {
            connection,
            charge: None,
            queued: 0,
            written: 0,
            delivered: 0,
            has_moved: false,
            is_paused: false,
        }
    }

    /// Notes a write to the socket. Calls `queued` only once several small writes have added up.
    #[inline]
    pub fn note_write(&mut self, bytes: usize, queued: impl FnOnce() -> usize) {
        self.written += bytes;
        if self.written >= STEP {
            self.update(queued());
        }
    }

    /// Returns whether the queue is charged. Call [`Backlog::end_interval`] regularly for as long as it is.
    pub fn is_charged(&self) -> bool {
        self.charge.is_some()
    }

    /// Takes the current size of the queue, and decides whether to pause.
    pub fn end_interval(&mut self, queued: usize) {
        self.update(queued);
        let is_stuck = !std::mem::take(&mut self.has_moved) && self.is_charged();
        self.is_paused = is_stuck && self.connection.is_scarce();
    }

    /// Returns whether writes must wait. Small responses need no memory of the account, so they would otherwise fill the
    /// queues of thousands of unreachable clients. A client that acknowledges data is not held up.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Returns whether other clients need the memory of the queue.
    pub fn is_evicted(&self) -> bool {
        self.connection.activity.is_evicted()
    }

    fn update(&mut self, queued: usize) {
        let before = std::mem::replace(&mut self.queued, queued) + std::mem::take(&mut self.written);
        // With TLS, the queue is slightly larger than what was written.
        let delivered = before.saturating_sub(queued);
        self.has_moved |= delivered > 0 && self.is_charged();
        self.delivered += delivered;
        if self.delivered >= STEP {
            self.delivered = 0;
            self.connection.note_reading();
        }
        match &self.charge {
            _ if queued < STEP => self.charge = None,
            Some(charge) => drop(charge.resize_by_claim(queued, Claim::Transfer)),
            None => self.charge = self.connection.claim(queued, Claim::Transfer).ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryAccount;

    const MIB: usize = 1 << 20;

    /// Fault: the queues of unreachable clients grow unseen, or a distant client must wait although its data is moving.
    #[test]
    fn a_queue_is_charged_and_pauses_only_if_it_is_stuck_while_memory_is_scarce() {
        let account = MemoryAccount::new(8 * MIB);
        let connection = account.connect(None);
        let mut backlog = Backlog::new(Arc::clone(&connection));
        backlog.note_write(100, || unreachable!("a small write needs no system call"));
        backlog.note_write(MIB - 100, || MIB);
        backlog.end_interval(MIB);
        assert_eq!((connection.used(), backlog.is_paused()), (MIB, false));
        backlog.note_write(3 * MIB, || 3 * MIB);
        backlog.end_interval(3 * MIB);
        assert_eq!((connection.used(), backlog.is_paused()), (3 * MIB, false));
        backlog.end_interval(3 * MIB);
        assert!(backlog.is_paused());
        backlog.end_interval(3 * MIB - 1000);
        assert!(!backlog.is_paused());
        backlog.end_interval(0);
        assert_eq!((account.reserved(), backlog.is_charged()), (0, false));
    }
}

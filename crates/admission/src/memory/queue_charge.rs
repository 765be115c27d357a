//! The charge for a queue that can do without memory, because its contents can be read again later.

use super::account::Claim;
use super::charge::Charge;
use super::connection::ConnectionMemory;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// Pause of a client that has lost its place in the line.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which memory is kept for the item that has waited for it. Too short to count as a stall.
const CREDIT_TIME: Duration = Duration::from_millis(500);

/// Memory of one queue of a connection.
pub struct QueueCharge {
    connection: Arc<ConnectionMemory>,
    charge: Mutex<Option<Charge>>,
    credit: Mutex<Option<Charge>>,
}

impl QueueCharge {
    /// Creates the charge of an empty queue.
    pub fn new(connection: Arc<ConnectionMemory>) -> QueueCharge {
        QueueCharge {
            connection,
            charge: Mutex::default(),
            credit: Mutex::default(),
        }
    }

    /// Changes the size without waiting or closing connections. Queues get only spare memory, except for an item that
    /// the client awaits.
    pub fn resize(&self, bytes: usize, is_awaited: bool) -> bool {
        let mut charge = self.charge.lock();
        let more = bytes.saturating_sub(charge.as_ref().map_or(0, Charge::bytes));
        let limit = self.connection.limit();
        // The item can have grown while it waited.
        let credit = self
            .credit
            .lock()
            .take_if(|credit| more > 0 && more.min(limit) / 2 <= credit.bytes());
        let claim = match credit {
            Some(_) => Claim::Transfer,
            None if is_awaited => Claim::Free,
            None => Claim::Spare,
        };
        match &*charge {
            _ if bytes == 0 => *charge = None,
            Some(charge) => {
                if more == 0 {
                    charge.note_progress();
                }
                return charge.resize_by_claim(bytes, claim).is_ok();
            }
            None => *charge = self.connection.claim(bytes, claim).ok(),
        }
        bytes == 0 || charge.is_some()
    }

    /// Returns whether queues are about to run out of spare memory.
    pub fn is_scarce(&self) -> bool {
        self.connection.is_scarce()
    }

    /// Notes that the queue waits for the member, and not for its client.
    pub fn note_progress(&self) {
        self.charge.lock().iter().for_each(Charge::note_progress);
    }

    /// Waits for memory for an item of `bytes`, and keeps it for the next [`resize`](Self::resize).
    pub async fn wait_for(&self, bytes: usize) {
        *self.credit.lock() = None;
        // Even an item above the limit must get through, because the queue cannot skip it.
        let bytes = bytes.min(self.connection.limit() / 2);
        match Arc::clone(&self.connection).charge_in_turn(bytes).await {
            Ok(credit) => *self.credit.lock() = Some(credit),
            Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }

    /// Returns that memory after a moment, in case the item never comes.
    pub async fn expire_credit(&self) {
        tokio::time::sleep(CREDIT_TIME).await;
        *self.credit.lock() = None;
    }
}

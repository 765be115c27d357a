//! Bytes that are charged to a connection for as long as something lives.

use super::account::Claim;
use super::connection::{ConnectionMemory, Work};
use bytes::Bytes;
use model::Rejection;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tonic::Status;

/// Growth by this much counts as progress. A client cannot keep its memory by sending a trickle.
const PROGRESS_BYTES: usize = 64 << 10;
/// Longer than a write takes to time out with the default settings, but finite, because a lock can wait for ever.
const HANDLING_TIME: Duration = Duration::from_secs(10);

/// A number of bytes that a connection is charged until this is dropped.
pub struct Charge {
    connection: Arc<ConnectionMemory>,
    number: AtomicU64,
    /// Changed by one thread at a time.
    bytes: AtomicUsize,
}

impl Charge {
    pub(super) fn new(connection: Arc<ConnectionMemory>, number: u64, bytes: usize) -> Charge {
        Charge {
            connection,
            number: AtomicU64::new(number),
            bytes: AtomicUsize::new(bytes),
        }
    }

    /// Changes the number of bytes. If there is no memory for more, fails and keeps the old number.
    pub fn resize(&self, bytes: usize) -> Result<(), Status> {
        if bytes / PROGRESS_BYTES > self.bytes() / PROGRESS_BYTES {
            self.note_progress();
        }
        self.resize_by_claim(bytes, Claim::Urgent)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Notes that the data is on the move, so that its connection does not count as stalled.
    pub fn note_progress(&self) {
        self.restart_in(Duration::ZERO);
    }

    /// Notes that a request has arrived in full. Its client now waits for the member, and has not stalled.
    pub fn note_complete(&self) {
        self.restart_in(HANDLING_TIME);
    }

    /// Holds the charge of a request while the member handles it. However long that takes, its client has not stalled.
    pub async fn hold_during<T>(self, handling: impl Future<Output = T>) -> T {
        let mut handling = std::pin::pin!(handling);
        loop {
            match tokio::time::timeout(HANDLING_TIME / 4, &mut handling).await {
                Ok(result) => return result,
                Err(_) => self.note_complete(),
            }
        }
    }

    /// Like [`ConnectionMemory::begin_work`].
    pub fn begin_work(&self) -> Work {
        self.connection.begin_work()
    }

    fn restart_in(&self, delay: Duration) {
        let number = self.connection.begin_in(delay);
        self.connection.end(self.number.swap(number, Ordering::Relaxed));
    }

    pub(super) fn resize_by_claim(&self, bytes: usize, claim: Claim) -> Result<(), Status> {
        let old = self.bytes.load(Ordering::Relaxed);
        if bytes > old {
            self.connection.take(bytes - old, claim)?;
        } else if bytes < old {
            self.connection.give_back(old - bytes);
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Attaches the charge to `bytes`: it ends when the last reference to them is dropped.
    pub fn attach(self: Arc<Self>, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Charged {
            bytes,
            charge: self,
            share: 0,
        })
    }

    /// Like [`attach`](Self::attach), for one of several chunks. Each returns its own memory.
    pub(super) fn attach_chunk(self: Arc<Self>, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Charged {
            share: bytes.len(),
            bytes,
            charge: self,
        })
    }
}

/// Charges what a read collects, before it collects more.
impl mvcc::ReadMemory for Charge {
    fn grow(&self, bytes: usize) -> Result<(), Rejection> {
        let total = self.bytes.load(Ordering::Relaxed) + bytes;
        if total > self.connection.limit() {
            return Err(Rejection::ResponseTooLarge);
        }
        self.resize(total).map_err(|_| Rejection::TooManyRequests)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.connection.end(*self.number.get_mut());
        self.connection.give_back(self.bytes.load(Ordering::Relaxed));
    }
}

struct Charged {
    bytes: Bytes,
    charge: Arc<Charge>,
    /// The part of the charge that ends with these bytes.
    share: usize,
}

impl Drop for Charged {
    fn drop(&mut self) {
        if Arc::strong_count(&self.charge) > 1 {
            self.charge.bytes.fetch_sub(self.share, Ordering::Relaxed);
            self.charge.connection.give_back(self.share);
            self.charge.note_progress();
        }
    }
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

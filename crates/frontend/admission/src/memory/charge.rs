//! Bytes that are charged to a connection for as long as something lives.

use super::connection::ConnectionMemory;
use bytes::Bytes;
use model::Rejection;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tonic::Status;

/// A number of bytes that a connection is charged until this is dropped.
pub struct Charge {
    connection: Arc<ConnectionMemory>,
    number: u64,
    /// Changed by one thread at a time.
    bytes: AtomicUsize,
}

impl Charge {
    pub(super) fn new(connection: Arc<ConnectionMemory>, number: u64, bytes: usize) -> Charge {
        Charge {
            connection,
            number,
            bytes: AtomicUsize::new(bytes),
        }
    }

    /// Changes the number of bytes. If there is no memory for more, fails and keeps the old number.
    pub fn resize(&self, bytes: usize) -> Result<(), Status> {
        let old = self.bytes.load(Ordering::Relaxed);
        if bytes > old {
            self.connection.take(bytes - old)?;
        } else if bytes < old {
            self.connection.give_back(old - bytes);
        }
        self.bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Attaches the charge to `bytes`: it ends when the last reference to them is dropped.
    pub fn attach(self: Arc<Self>, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Charged { bytes, _charge: self })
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
        self.connection.end(self.number);
        self.connection.give_back(self.bytes.load(Ordering::Relaxed));
    }
}

struct Charged {
    bytes: Bytes,
    _charge: Arc<Charge>,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

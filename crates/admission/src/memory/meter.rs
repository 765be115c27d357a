//! Charges the values of a response while they are read from the store.

use super::charge::Charge;
use super::connection::{ConnectionMemory, SMALL_BYTES};
use model::Rejection;
use mvcc::ReadMemory;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// Opens a charge only once a response is not small, so that most requests take no lock.
struct Meter {
    connection: Arc<ConnectionMemory>,
    /// Bytes before the charge was opened. Changed by one thread at a time.
    small: AtomicUsize,
    charge: OnceLock<Charge>,
}

impl ConnectionMemory {
    /// Returns the memory for the values of one response. They are charged until it is dropped.
    pub fn meter(self: &Arc<Self>) -> Arc<dyn ReadMemory> {
        Arc::new(Meter {
            connection: Arc::clone(self),
            small: AtomicUsize::new(0),
            charge: OnceLock::new(),
        })
    }
}

impl ReadMemory for Meter {
    fn grow(&self, bytes: usize) -> Result<(), Rejection> {
        if let Some(charge) = self.charge.get() {
            return charge.grow(bytes);
        }
        let total = self.small.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if total < SMALL_BYTES {
            return Ok(());
        }
        let charge = self
            .connection
            .charge(0)
            .map_err(|_| Rejection::TooManyRequests)?;
        self.charge.get_or_init(|| charge).grow(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryAccount;

    /// Fault: many small values add up to a large response without a charge.
    #[test]
    fn small_values_are_charged_together() {
        let connection = MemoryAccount::new(1 << 20).connect(None);
        let meter = connection.meter();
        meter.grow(SMALL_BYTES - 1).unwrap();
        assert_eq!(connection.used(), 0);
        meter.grow(1).unwrap();
        meter.grow(10).unwrap();
        assert_eq!(connection.used(), SMALL_BYTES + 10);
        assert_eq!(meter.grow(1 << 20), Err(Rejection::ResponseTooLarge));
        drop(meter);
        assert_eq!(connection.used(), 0);
    }
}

//! Chooses the requests that are counted, so that the others cost only a few instructions.

use crate::attribution::ranking::Usage;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

/// Samples that a window should have at least. The first requests of an idle member are all counted.
const SAMPLES: u64 = 256;
/// At least one request in 2⁹ is counted.
const SHIFT_MAX: u32 = 9;
/// A message is as likely to be counted as one request for each of these bytes, so that rare large ones are not missed.
const BYTES_PER_REQUEST: u64 = 4096;

/// A sampling rate that follows the load. Races only affect the rate, because each sample carries its own weight.
#[derive(Default)]
pub struct Sampler {
    /// One small request in 2 to the power of this is counted.
    shift: AtomicU32,
    /// Estimated number of requests in this window.
    seen: AtomicU64,
}

impl Sampler {
    /// Returns the number of requests that this one stands for, or `None` if it is not counted.
    #[inline]
    pub fn weight(&self, usage: Usage, random: u32) -> Option<u64> {
        let size = 1 + (usage.written_bytes + usage.read_bytes) / BYTES_PER_REQUEST;
        let weight = 1 << self.shift.load(Relaxed).saturating_sub(size.ilog2());
        if u64::from(random) & (weight - 1) != 0 {
            return None;
        }
        let seen = self.seen.fetch_add(weight, Relaxed);
        self.shift.fetch_max(shift_for(seen), Relaxed);
        Some(weight)
    }

    /// Sets the rate for the next window from the load of the last one.
    pub fn end_window(&self) {
        self.shift.store(shift_for(self.seen.swap(0, Relaxed)), Relaxed);
    }
}

fn shift_for(requests: u64) -> u32 {
    (requests / SAMPLES).max(1).ilog2().min(SHIFT_MAX)
}

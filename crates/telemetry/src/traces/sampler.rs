//! Decides which traces are recorded.

use crate::traces::TraceId;

/// Samples a share of all traces. The decision depends only on the trace id, in the way of OpenTelemetry's
/// `TraceIdRatioBased`, so that all members with the same rate decide alike.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sampler {
    /// Traces are recorded if the last 63 bits of their id are below this.
    bound: u64,
}

impl Sampler {
    /// Creates a sampler for `per_million` of a million traces.
    pub(crate) fn new(per_million: u32) -> Sampler {
        let share = u128::from(per_million.min(1_000_000));
        Sampler {
            bound: ((share << 63) / 1_000_000) as u64,
        }
    }

    /// Returns whether a trace is recorded whose id ends with these eight bytes.
    pub(crate) fn samples(self, end_of_id: u64) -> bool {
        end_of_id >> 1 < self.bound
    }

    /// Returns whether no trace is recorded.
    pub(crate) fn is_off(self) -> bool {
        self.bound == 0
    }
}

/// Creates a trace id from random bits. The last ones have decided whether the trace is recorded.
pub(crate) fn trace_id(random: u64, end_of_id: u64) -> TraceId {
    let mut id = [0; 16];
    // Zero is not valid.
    id[..8].copy_from_slice(&random.max(1).to_be_bytes());
    id[8..].copy_from_slice(&end_of_id.to_be_bytes());
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_counts_per_million() {
        for (rate, sampled, dropped) in [
            (0, None, Some(0)),
            (1, Some(0), Some(u64::MAX / 999_999)),
            (500_000, Some(u64::MAX / 2), Some(u64::MAX / 2 + 2)),
            (1_000_000, Some(u64::MAX), None),
        ] {
            let sampler = Sampler::new(rate);
            assert!(sampled.is_none_or(|id| sampler.samples(id)), "{rate}");
            assert!(!dropped.is_some_and(|id| sampler.samples(id)), "{rate}");
            assert_eq!(sampler.is_off(), rate == 0);
        }
    }
}

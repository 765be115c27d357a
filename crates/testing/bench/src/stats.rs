//! Measurements of a load: latencies, counts, and a hash of its responses.

use crate::client::http2::Failure;
use crate::clock::Nanos;
use hdrhistogram::Histogram;

/// Histogram of latencies from a microsecond to ten minutes, with three significant digits.
#[derive(Clone, Debug)]
pub(crate) struct Latencies(Histogram<u64>);

const LEAST: u64 = 1_000;
const MOST: u64 = 600_000_000_000;

impl Default for Latencies {
    fn default() -> Self {
        Latencies(Histogram::new_with_bounds(LEAST, MOST, 3).expect("the bounds are in order"))
    }
}

impl Latencies {
    /// Records a latency.
    pub(crate) fn record(&mut self, latency: Nanos) {
        self.0.saturating_record(latency.clamp(LEAST, MOST));
    }

    /// Adds the latencies of another thread.
    pub(crate) fn merge(&mut self, other: &Latencies) {
        self.0.add(&other.0).expect("the bounds are the same");
    }

    /// Returns the number of latencies.
    pub(crate) fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns a quantile (0 to 1) in milliseconds.
    pub(crate) fn quantile(&self, share: f64) -> f64 {
        self.0.value_at_quantile(share) as f64 / 1e6
    }

    /// Returns the mean in milliseconds.
    pub(crate) fn mean(&self) -> f64 {
        self.0.mean() / 1e6
    }

    /// Returns the maximum in milliseconds.
    pub(crate) fn max(&self) -> f64 {
        self.0.max() as f64 / 1e6
    }
}

/// Measurements of one phase.
#[derive(Clone, Default, Debug)]
pub(crate) struct Tally {
    /// Latencies of successful operations.
    pub latencies: Latencies,
    /// Number of items in the responses: keys, events.
    pub items: u64,
    /// Bytes of the responses.
    pub bytes: u64,
    /// Operations that failed.
    pub errors: u64,
    /// The first failure.
    pub failure: Option<Failure>,
    /// Longest time until an operation of a unary load failed.
    pub longest_failure: Nanos,
}

impl Tally {
    /// Adds the measurements of another thread.
    pub(crate) fn merge(&mut self, other: Tally) {
        self.latencies.merge(&other.latencies);
        self.items += other.items;
        self.bytes += other.bytes;
        self.errors += other.errors;
        self.longest_failure = self.longest_failure.max(other.longest_failure);
        if self.failure.is_none() {
            self.failure = other.failure;
        }
    }

    /// Records a failure.
    pub(crate) fn fail(&mut self, failure: Failure) {
        self.errors += 1;
        self.failure.get_or_insert(failure);
    }
}

/// Hash of the responses to the first operations, regardless of their order. If two servers ran the same operations and
/// the hashes differ, one of them responded incorrectly. Covers [`Digest::OPERATIONS`] operations, so that runs of
/// different length are comparable.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Digest {
    sum: u64,
    operations: u64,
}

impl Digest {
    /// Number of operations that the hash covers.
    pub(crate) const OPERATIONS: u64 = 64;

    /// Returns whether the hash covers operation `number`.
    pub(crate) fn covers(number: u64) -> bool {
        number < Self::OPERATIONS
    }

    /// Adds a response.
    pub(crate) fn add(&mut self, number: u64, response: u64) {
        self.sum = self.sum.wrapping_add(mix(response ^ mix(number + 1)));
        self.operations += 1;
    }

    /// Adds the hash of another thread.
    pub(crate) fn merge(&mut self, other: Digest) {
        self.sum = self.sum.wrapping_add(other.sum);
        self.operations += other.operations;
    }

    /// Returns the hash as text, or `None` if operations are missing.
    pub(crate) fn text(&self) -> Option<String> {
        (self.operations >= Self::OPERATIONS).then(|| format!("{:016x}", self.sum))
    }
}

/// Returns the FNV-1a hash of bytes. Unlike std's, it does not depend on the version of compiler and libraries.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// Mixes the bits of a number (the finalizer of SplitMix64).
pub(crate) fn mix(mut value: u64) -> u64 {
    value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_latencies_are_those_of_one_thread_that_saw_all() {
        let (mut one, mut two, mut all) = (Latencies::default(), Latencies::default(), Latencies::default());
        for value in 1..=1000u64 {
            let half = if value % 3 == 0 { &mut one } else { &mut two };
            half.record(value * 10_000);
            all.record(value * 10_000);
        }
        one.merge(&two);
        assert_eq!(one.count(), 1000);
        for share in [0.0, 0.5, 0.99, 0.999, 1.0] {
            assert_eq!(one.quantile(share), all.quantile(share));
        }
        assert!((one.quantile(0.5) - 5.0).abs() < 0.01, "{}", one.quantile(0.5));
    }

    #[test]
    fn a_latency_beyond_the_bounds_is_kept_at_the_bound() {
        let mut latencies = Latencies::default();
        latencies.record(0);
        latencies.record(u64::MAX);
        assert_eq!(latencies.count(), 2);
        assert!(latencies.max() >= 600_000.0);
    }

    #[test]
    fn a_digest_depends_on_operations_but_not_on_their_order() {
        let digest = |responses: &[(u64, u64)]| {
            let mut digest = Digest::default();
            responses
                .iter()
                .for_each(|(number, response)| digest.add(*number, *response));
            digest
        };
        assert_eq!(digest(&[(0, 5), (1, 6)]), digest(&[(1, 6), (0, 5)]));
        assert_ne!(digest(&[(0, 5), (1, 6)]), digest(&[(0, 6), (1, 5)]));
    }

    #[test]
    fn a_digest_of_too_few_operations_is_none() {
        let mut digest = Digest::default();
        for number in 0..Digest::OPERATIONS {
            assert_eq!(digest.text(), None);
            digest.add(number, 1);
        }
        assert!(digest.text().is_some());
    }
}

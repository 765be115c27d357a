//! Latencies travel among the calls in a member's status, under the names of methods that do not exist.
//!
//! Such an entry counts no calls, so that earlier versions show nothing of it. Its `latencies` are the number of
//! measurements, their sum in microseconds, and then the buckets.

use crate::series::quantile;
use model::pb::quorate::console::v1::{MemberSample, MemberStatus, MethodCalls, RoundTrip};

const PREFIX: &str = "#";
const FSYNC: &str = "#fsync";
const ROUND_TRIP: &str = "#round-trip/";
const REPLICA_LAG: &str = "#replica-lag";

/// Measurements of one latency since the start of a member.
#[derive(Clone, PartialEq, Debug)]
pub struct Latency(MethodCalls);

impl Latency {
    /// Returns the fsyncs of the log. Bucket `i` has those up to 2^i ms that no earlier bucket has.
    pub fn fsync(count: u64, sum_seconds: f64, buckets: &[u64]) -> Latency {
        Latency::new(FSYNC.to_owned(), count, sum_seconds, buckets)
    }

    /// Returns the round trips to another member.
    pub fn round_trip(to: u64, count: u64, sum_seconds: f64) -> Latency {
        Latency::new(format!("{ROUND_TRIP}{to}"), count, sum_seconds, &[])
    }

    /// Returns the present lag of a replica.
    pub fn replica_lag(seconds: f64) -> Latency {
        Latency::new(REPLICA_LAG.to_owned(), 0, seconds, &[])
    }

    /// Returns the lag in microseconds if a status is that of a replica.
    pub fn replica_lag_us(status: &MemberStatus) -> Option<i64> {
        let lag = status.calls.iter().find(|calls| calls.method == REPLICA_LAG)?;
        lag.latencies.get(1).copied()
    }

    fn new(method: String, count: u64, sum_seconds: f64, buckets: &[u64]) -> Latency {
        let mut latencies = vec![count as i64, (sum_seconds * 1e6).round() as i64];
        latencies.extend(buckets.iter().map(|count| *count as i64));
        Latency(MethodCalls {
            method,
            latencies,
            ..Default::default()
        })
    }

    /// Adds the latency to the status that other members get.
    pub fn add_to(&self, status: &mut MemberStatus) {
        status.calls.push(self.0.clone());
    }

    /// Removes all latencies from a status, before a client gets it.
    pub fn remove_all(status: &mut MemberStatus) {
        status.calls.retain(|calls| !calls.method.starts_with(PREFIX));
    }
}

/// Returns a sample with the latencies that were measured between two readings of the counters.
pub(crate) fn sample_latencies(now: &[MethodCalls], before: &[MethodCalls]) -> MemberSample {
    let mut sample = MemberSample::default();
    for calls in now.iter().filter(|calls| calls.method.starts_with(PREFIX)) {
        let old = before.iter().find(|old| old.method == calls.method);
        let old = |at: usize| old.and_then(|old| old.latencies.get(at)).copied().unwrap_or(0);
        let added = calls.latencies.iter().enumerate();
        let added: Vec<i64> = added
            .map(|(at, value)| value.saturating_sub(old(at)).max(0))
            .collect();
        let [count @ (1..), sum_us, buckets @ ..] = &added[..] else {
            continue;
        };
        let mean_ms = *sum_us as f32 / *count as f32 / 1000.0;
        if calls.method == FSYNC {
            (sample.fsync_mean_ms, sample.fsync_p99_ms) = (mean_ms, quantile(buckets, 0.99));
        } else if let Some(to) = calls
            .method
            .strip_prefix(ROUND_TRIP)
            .and_then(|to| to.parse().ok())
        {
            let mut round_trip = RoundTrip::default();
            (round_trip.to, round_trip.mean_ms) = (to, mean_ms);
            sample.round_trips.push(round_trip);
        }
    }
    sample
}

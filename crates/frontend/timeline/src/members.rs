//! Load and latencies of each member over the last hour.

use crate::series::{KEPT_MS, SAMPLES_MAX, load_of, quantile};
use model::pb::quorate::console::v1::{MemberOverview, MemberSample, MemberStatus, MethodCalls, RoundTrip};
use std::collections::{BTreeMap, VecDeque};

// Latencies travel among the calls in a member's status, because the released struct cannot get another field. Such an
// entry counts no calls, so that earlier versions show nothing of it. Its `latencies` are the number of measurements, their
// sum in microseconds, and then the buckets.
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

/// Samples of all members, oldest first.
#[derive(Default)]
pub struct MemberSeries {
    /// With the time of each round of samples.
    rounds: VecDeque<(i64, Vec<MemberSample>)>,
    /// Uptime and counters of the members that responded last time.
    before: BTreeMap<u64, (i64, Vec<MethodCalls>)>,
}

impl MemberSeries {
    /// Adds a sample for each member that has also responded at the last call.
    pub fn record(&mut self, time_ms: i64, members: &[MemberOverview]) {
        let before = std::mem::take(&mut self.before);
        let mut samples = Vec::new();
        for member in members {
            let Some(status) = &member.status else { continue };
            self.before
                .insert(member.id, (status.uptime_us, status.calls.clone()));
            // After a restart, the counters begin again.
            if let Some((uptime_us, calls)) = before.get(&member.id).filter(|old| old.0 < status.uptime_us) {
                let mut sample = latencies(&status.calls, calls);
                sample.member = member.id;
                sample.load = Some(load_of(
                    time_ms,
                    status,
                    calls,
                    (status.uptime_us - uptime_us) as f32 / 1e6,
                ));
                samples.push(sample);
            }
        }
        // Also removes samples from the future, after the clock was set back.
        let kept = time_ms.saturating_sub(KEPT_MS)..time_ms;
        self.rounds.retain(|(time_ms, _)| kept.contains(time_ms));
        if self.rounds.len() == SAMPLES_MAX {
            self.rounds.pop_front();
        }
        self.rounds.push_back((time_ms, samples));
    }

    /// Returns the samples after a time.
    pub fn after(&self, time_ms: i64) -> Vec<MemberSample> {
        let rounds = self.rounds.iter().filter(|round| round.0 > time_ms);
        rounds.flat_map(|(_, samples)| samples.iter().cloned()).collect()
    }
}

/// Returns a sample with the latencies that were measured between two readings of the counters.
fn latencies(now: &[MethodCalls], before: &[MethodCalls]) -> MemberSample {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, seconds: i64, puts: i64, latencies: &[Latency]) -> MemberOverview {
        let mut status = MemberStatus {
            uptime_us: seconds * 1_000_000,
            calls: vec![MethodCalls {
                method: "Put".into(),
                succeeded: puts,
                ..Default::default()
            }],
            ..Default::default()
        };
        latencies.iter().for_each(|latency| latency.add_to(&mut status));
        MemberOverview {
            id,
            status: Some(status),
            ..Default::default()
        }
    }

    /// Fault: a chart shows the mean since the start, a latency that was not measured, or the load of another member.
    #[test]
    fn samples_have_what_each_member_measured_in_the_interval() {
        let mut series = MemberSeries::default();
        let first = [
            Latency::fsync(100, 0.05, &[100]),
            Latency::round_trip(2, 2, 0.001),
        ];
        let later = [
            Latency::fsync(200, 0.35, &[100, 0, 100]),
            Latency::round_trip(2, 4, 0.081),
        ];
        series.record(10_000, &[member(1, 10, 0, &first), member(2, 10, 0, &[])]);
        series.record(20_000, &[member(1, 20, 50, &later), member(2, 20, 700, &[])]);
        // Member 1 has measured nothing more, and member 2 has restarted.
        series.record(30_000, &[member(1, 30, 50, &later), member(2, 5, 0, &first)]);
        let shown = |sample: &MemberSample| {
            let trips: Vec<_> = sample
                .round_trips
                .iter()
                .map(|trip| (trip.to, trip.mean_ms))
                .collect();
            (
                sample.member,
                sample.load.unwrap().writes,
                sample.fsync_mean_ms,
                sample.fsync_p99_ms,
                trips,
            )
        };
        let expected = [
            (1, 5.0, 3.0, 3.98, vec![(2, 40.0)]),
            (2, 70.0, 0.0, 0.0, vec![]),
            (1, 0.0, 0.0, 0.0, vec![]),
        ];
        assert_eq!(series.after(0).iter().map(shown).collect::<Vec<_>>(), expected);
        assert_eq!(series.after(20_000).len(), 1);
        for step in 31..2000 {
            series.record(30_000 + step, &[member(1, step, 0, &[])]);
        }
        assert_eq!(series.after(0).len(), SAMPLES_MAX);
    }
}

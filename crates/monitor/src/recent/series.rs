//! Load of the cluster over the last hour, from the counters of its members.

use model::pb::quorate::console::v1::{MemberOverview, MemberStatus, MethodCalls, Sample};
use std::collections::{BTreeMap, VecDeque};

/// Time for which samples are kept.
pub(crate) const KEPT_MS: i64 = 3_600_000;
/// Limit for samples, however often they are recorded.
pub(crate) const SAMPLES_MAX: usize = 720;

const READS: &[&str] = &["Range"];
const WRITES: &[&str] = &[
    "Put",
    "DeleteRange",
    "Txn",
    "Compaction",
    "LeaseGrant",
    "LeaseRevoke",
];

/// Samples, oldest first.
#[derive(Default)]
pub(crate) struct Series {
    samples: VecDeque<Sample>,
    /// Uptime and counters of the members that responded last time.
    before: BTreeMap<u64, (i64, Vec<MethodCalls>)>,
}

impl Series {
    /// Adds a sample with the load since the last call.
    pub(crate) fn record(&mut self, time_ms: i64, members: &[MemberOverview]) {
        let mut sample = Sample {
            time_ms,
            ..Default::default()
        };
        let mut latencies = Vec::new();
        let mut has_rates = false;
        let before = std::mem::take(&mut self.before);
        for member in members {
            let Some(status) = &member.status else { continue };
            self.before
                .insert(member.id, (status.uptime_us, status.calls.clone()));
            sample.db_bytes = sample.db_bytes.max(status.db_bytes);
            sample.memory_bytes = sample.memory_bytes.max(status.memory_bytes);
            // After a restart, the counters begin again.
            if let Some((uptime_us, calls)) = before.get(&member.id).filter(|old| old.0 < status.uptime_us) {
                let seconds = (status.uptime_us - uptime_us) as f32 / 1e6;
                add(&mut sample, &mut latencies, status, calls, seconds);
                has_rates = true;
            }
        }
        // Also removes samples from the future, after the clock was set back.
        let kept = time_ms.saturating_sub(KEPT_MS)..time_ms;
        self.samples.retain(|old| kept.contains(&old.time_ms));
        if has_rates {
            sample.median_ms = quantile(&latencies, 0.5);
            sample.p99_ms = quantile(&latencies, 0.99);
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            self.samples.push_back(sample);
        }
    }

    /// Returns the samples after a time.
    pub(crate) fn after(&self, time_ms: i64) -> Vec<Sample> {
        self.samples
            .iter()
            .filter(|sample| sample.time_ms > time_ms)
            .copied()
            .collect()
    }
}

/// Returns the load of one member since its counters were `before`.
pub(crate) fn load_of(time_ms: i64, now: &MemberStatus, before: &[MethodCalls], seconds: f32) -> Sample {
    let mut sample = Sample {
        time_ms,
        db_bytes: now.db_bytes,
        memory_bytes: now.memory_bytes,
        ..Default::default()
    };
    let mut latencies = Vec::new();
    add(&mut sample, &mut latencies, now, before, seconds);
    (sample.median_ms, sample.p99_ms) = (quantile(&latencies, 0.5), quantile(&latencies, 0.99));
    sample
}

/// Adds the calls to one member. Failed calls count neither as traffic nor for the latency.
fn add(
    sample: &mut Sample,
    latencies: &mut Vec<i64>,
    now: &MemberStatus,
    before: &[MethodCalls],
    seconds: f32,
) {
    let none = MethodCalls::default();
    for calls in &now.calls {
        let old = before
            .iter()
            .find(|old| old.method == calls.method)
            .unwrap_or(&none);
        sample.errors += (calls.failed - old.failed).max(0) as f32 / seconds;
        let rate = match &*calls.method {
            method if READS.contains(&method) => &mut sample.reads,
            method if WRITES.contains(&method) => &mut sample.writes,
            _ => continue,
        };
        *rate += (calls.succeeded - old.succeeded).max(0) as f32 / seconds;
        latencies.resize(latencies.len().max(calls.latencies.len()), 0);
        for (bucket, sum) in latencies.iter_mut().enumerate() {
            *sum += (succeeded(calls, bucket) - succeeded(old, bucket)).max(0);
        }
    }
}

fn succeeded(calls: &MethodCalls, bucket: usize) -> i64 {
    let at = |counts: &[i64]| counts.get(bucket).copied().unwrap_or(0);
    at(&calls.latencies) - at(&calls.failed_latencies)
}

/// Returns a quantile in milliseconds, 0 without calls. Bucket `i` has the calls up to 2^i ms, and is assumed to be
/// evenly filled.
pub(crate) fn quantile(buckets: &[i64], fraction: f64) -> f32 {
    let mut rest = fraction * buckets.iter().sum::<i64>() as f64;
    let (mut from, mut to) = (0.0, 1.0);
    for calls in buckets.iter().map(|calls| *calls as f64) {
        if calls > 0.0 && rest <= calls {
            return (from + rest / calls * (to - from)) as f32;
        }
        rest -= calls;
        (from, to) = (to, 2.0 * to);
    }
    0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member whose successful puts take 2 to 4 ms, and whose failed ones less than 1 ms.
    fn member(id: u64, seconds: i64, succeeded: i64, failed: i64) -> MemberOverview {
        let calls = MethodCalls {
            method: "Put".into(),
            succeeded,
            failed,
            latencies: vec![failed, 0, succeeded],
            failed_latencies: vec![failed],
            ..Default::default()
        };
        MemberOverview {
            id,
            status: Some(MemberStatus {
                uptime_us: seconds * 1_000_000,
                calls: vec![calls],
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    /// Fault: a cluster without a quorum shows traffic with a good latency.
    #[test]
    fn failures_are_neither_traffic_nor_latency() {
        let mut series = Series::default();
        series.record(10_000, &[member(1, 10, 0, 0), member(2, 10, 500, 0)]);
        series.record(20_000, &[member(1, 20, 100, 900), member(2, 20, 600, 0)]);
        // Member 2 has restarted.
        series.record(30_000, &[member(1, 30, 100, 1070), member(2, 5, 0, 0)]);
        let shown = |sample: &Sample| (sample.writes, sample.errors, sample.median_ms);
        let samples: Vec<_> = series.after(0).iter().map(shown).collect();
        assert_eq!(samples, [(20.0, 90.0, 3.0), (0.0, 17.0, 0.0)]);
        assert_eq!(series.after(20_000).len(), 1);
    }

    #[test]
    fn memory_is_bounded_at_any_pace_and_with_any_clock() {
        for (step_ms, kept) in [(10_000, 361), (100, SAMPLES_MAX), (-1000, 1)] {
            let mut series = Series::default();
            for step in 1..2000 {
                series.record(1_000_000_000 + step * step_ms, &[member(1, step, 0, 0)]);
            }
            assert_eq!(series.after(0).len(), kept);
        }
    }
}

//! Load and latencies of each member over the last hour.

use crate::legacy::sample_latencies;
use crate::series::{KEPT_MS, SAMPLES_MAX, load_of};
use model::pb::quorate::console::v1::{MemberOverview, MemberSample, MethodCalls};
use std::collections::{BTreeMap, VecDeque};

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
                let mut sample = sample_latencies(&status.calls, calls);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Latency;
    use model::pb::quorate::console::v1::MemberStatus;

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

//! Load and latencies of each member over the last hour.

use crate::recent::series::{KEPT_MS, SAMPLES_MAX, load_of, quantile};
use model::pb::quorate::console::v1::{Latencies, MemberOverview, MemberSample, MemberStatus, RoundTrip};
use std::collections::{BTreeMap, VecDeque};

/// Samples of all members, oldest first.
#[derive(Default)]
pub(crate) struct MemberSeries {
    /// With the time of each round of samples.
    rounds: VecDeque<(i64, Vec<MemberSample>)>,
    /// The counters of the members that responded last time.
    before: BTreeMap<u64, MemberStatus>,
}

impl MemberSeries {
    /// Adds a sample for each member that has also responded at the last call.
    pub(crate) fn record(&mut self, time_ms: i64, members: &[MemberOverview]) {
        let before = std::mem::take(&mut self.before);
        let mut samples = Vec::new();
        for member in members {
            let Some(status) = &member.status else { continue };
            self.before.insert(member.id, status.clone());
            // After a restart, the counters begin again.
            if let Some(old) = before
                .get(&member.id)
                .filter(|old| old.uptime_us < status.uptime_us)
            {
                samples.push(sample(time_ms, member.id, status, old));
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
    pub(crate) fn after(&self, time_ms: i64) -> Vec<MemberSample> {
        let rounds = self.rounds.iter().filter(|round| round.0 > time_ms);
        rounds.flat_map(|(_, samples)| samples.iter().cloned()).collect()
    }
}

/// Returns what a member has measured between two readings of its counters.
fn sample(time_ms: i64, member: u64, now: &MemberStatus, before: &MemberStatus) -> MemberSample {
    let seconds = (now.uptime_us - before.uptime_us) as f32 / 1e6;
    let fsyncs = now
        .fsyncs
        .as_ref()
        .and_then(|now| added(now, before.fsyncs.as_ref()));
    let round_trips = now.round_trips.iter().filter_map(|now| {
        let before = before.round_trips.iter().find(|before| before.to == now.to);
        let before = before.and_then(|before| before.latencies.as_ref());
        let mean_ms = mean_ms(&added(now.latencies.as_ref()?, before)?);
        Some(RoundTrip { to: now.to, mean_ms })
    });
    MemberSample {
        member,
        load: Some(load_of(time_ms, now, &before.calls, seconds)),
        fsync_mean_ms: fsyncs.as_ref().map_or(0.0, mean_ms),
        fsync_p99_ms: fsyncs.map_or(0.0, |fsyncs| quantile(&fsyncs.buckets, 0.99)),
        round_trips: round_trips.collect(),
    }
}

/// Returns the measurements since `before`, if there are any.
fn added(now: &Latencies, before: Option<&Latencies>) -> Option<Latencies> {
    let none = Latencies::default();
    let before = before.unwrap_or(&none);
    let since = |now: i64, before: i64| now.saturating_sub(before).max(0);
    let buckets = now
        .buckets
        .iter()
        .zip(before.buckets.iter().chain(std::iter::repeat(&0)));
    (now.count > before.count).then(|| Latencies {
        count: since(now.count, before.count),
        total_us: since(now.total_us, before.total_us),
        buckets: buckets.map(|(now, before)| since(*now, *before)).collect(),
    })
}

fn mean_ms(latencies: &Latencies) -> f32 {
    latencies.total_us as f32 / latencies.count as f32 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::quorate::console::v1::{MethodCalls, PeerLatencies};

    fn latencies(count: i64, total_us: i64, buckets: &[i64]) -> Latencies {
        Latencies {
            count,
            total_us,
            buckets: buckets.to_vec(),
        }
    }

    /// `latencies` are those of its fsyncs and of its round trips to member 2.
    fn member(id: u64, seconds: i64, puts: i64, latencies: &[Latencies]) -> MemberOverview {
        let to_member_2 = |trips: &Latencies| PeerLatencies {
            to: 2,
            latencies: Some(trips.clone()),
        };
        let status = MemberStatus {
            uptime_us: seconds * 1_000_000,
            calls: vec![MethodCalls {
                method: "Put".into(),
                succeeded: puts,
                ..Default::default()
            }],
            fsyncs: latencies.first().cloned(),
            round_trips: latencies.iter().skip(1).map(to_member_2).collect(),
            ..Default::default()
        };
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
        let first = [latencies(100, 50_000, &[100]), latencies(2, 1000, &[])];
        let later = [latencies(200, 350_000, &[100, 0, 100]), latencies(4, 81_000, &[])];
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

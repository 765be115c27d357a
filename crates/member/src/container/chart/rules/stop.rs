//! When the member of a deleted pod may stop: once the others have a quorum without it.
//!
//! Readiness cannot express that. Two new pods are ready as soon as both reach the leader, although a DNS cache may still hide
//! them from each other. And a StatefulSet begins a rollout with its last pod, even if another one is down.
//!
//! A pod doesn't wait if the quorum is already lost, if all pods are being deleted, or if the release has fewer than
//! three voters. The member list doesn't tell that, because it has only two while a pod that has lost its volume rejoins. Neither
//! does the pod's environment, which can be older than a scale-up. But the voters have the lowest numbers, so the third pod does.

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::{Answer, DNS_CACHE_TIME, Lookup, State};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Number of the pod that makes three voters.
pub(crate) const THIRD_POD: u32 = 2;

/// What a member's metrics say about it. Every release has these metrics.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    id: u64,
    pub(crate) is_learner: bool,
    pub(crate) has_leader: bool,
    /// All members of its cluster, including itself.
    pub(crate) known: BTreeSet<u64>,
    connected: BTreeSet<u64>,
}

impl Metrics {
    /// Returns `None` unless the answer names a member.
    pub(crate) fn parse(answer: &Answer) -> Option<Metrics> {
        let set = Vec::from_iter(answer.body()?.lines().filter_map(|line| line.strip_suffix(" 1")));
        let ids = |name: &str, label: &str| {
            let labels = set
                .iter()
                .filter_map(|series| series.strip_prefix(name)?.strip_prefix('{'));
            let values = labels.filter_map(|labels| labels.split_once(label)?.1.split('"').nth(1));
            BTreeSet::from_iter(values.filter_map(|id| u64::from_str_radix(id, 16).ok()))
        };
        Some(Metrics {
            id: ids("etcd_server_id", "server_id=").pop_first()?,
            is_learner: set.contains(&"etcd_server_is_learner"),
            has_leader: set.contains(&"etcd_server_has_leader"),
            known: ids("etcd_network_known_peers", "Remote="),
            connected: ids("etcd_network_active_peers", "Remote="),
        })
    }
}

/// The answers from one address.
#[derive(Clone, Debug)]
pub(crate) struct PeerProbe {
    pub(crate) ready: Answer,
    pub(crate) metrics: Answer,
    pub(crate) staying: Answer,
    pub(crate) terminating: Answer,
}

/// Another voter that is ready.
struct Voter {
    connected: BTreeSet<u64>,
    is_terminating: bool,
    /// It keeps running until this member has stopped.
    outlasts_us: bool,
}

/// What the member of a deleted pod knows. It is a voter, and has a leader.
pub(crate) struct View<'a> {
    pub(crate) release: &'a Release,
    pub(crate) pod: u32,
    pub(crate) metrics: &'a Metrics,
    /// `None` if the pod cannot log in, as after a change of the password.
    pub(crate) members: Option<&'a [Member]>,
    pub(crate) probes: &'a [PeerProbe],
    /// What the DNS says about [`THIRD_POD`].
    pub(crate) third_pod: Lookup,
}

/// A stop in progress.
#[derive(Default)]
pub(crate) struct Stop {
    /// Time since which there have been two voters, and no third pod in the DNS.
    pair_since: Option<Duration>,
}

impl Stop {
    /// Returns whether the others have a quorum without this member, or whether waiting cannot lead to that. `now` is a time
    /// before the view was taken.
    #[seeded_bug(ChartBug::JoiningVoterIsIgnored, view.has_third_replica() => true)]
    #[seeded_bug(ChartBug::CachedAbsenceEndsWait, now > since + DNS_CACHE_TIME => { let _ = since; true })]
    #[seeded_bug(ChartBug::FailedLookupEndsWait, view.third_pod == Lookup::Missing => view.third_pod != Lookup::Found)]
    pub(crate) fn may_stop(&mut self, now: Duration, view: &View) -> bool {
        let count = view.voter_count();
        let seems_pair = count == 2 && view.third_pod == Lookup::Missing;
        self.pair_since = seems_pair.then(|| self.pair_since.unwrap_or(now));
        let is_pair = self.pair_since.is_some_and(|since| now > since + DNS_CACHE_TIME)
            || (count == 2 && view.has_third_replica());
        // One or two voters can never spare a member.
        count < 2 || is_pair || view.is_dispensable(count)
    }
}

impl View<'_> {
    /// Returns whether a majority of `count` voters stays, serves and is connected, or whether all of them are leaving.
    #[seeded_bug(ChartBug::IgnoresPartition, voter.connected.contains(..) => { let _ = voter; true })]
    fn is_dispensable(&self, count: usize) -> bool {
        let voters = BTreeMap::from_iter(self.probes.iter().filter_map(|probe| self.voter(probe)));
        if self.are_all_terminating(&voters) {
            return true;
        }
        let remaining = Vec::from_iter(voters.iter().filter(|(_, voter)| voter.outlasts_us));
        let with_majority = remaining.iter().filter(|(id, voter)| {
            let reached = remaining
                .iter()
                .filter(|(other, _)| other == id || voter.connected.contains(other));
            reached.count() > count / 2
        });
        with_majority.count() > count / 2
    }

    fn voter_count(&self) -> usize {
        if let Some(members) = self.members {
            return members.iter().filter(|member| !member.is_learner).count();
        }
        // The metrics do not tell voters from replicas.
        let limit = self.release.voters.map_or(usize::MAX, |voters| voters as usize);
        self.metrics.known.len().min(limit)
    }

    /// Returns whether the third pod is a replica. Unlike that, a learner that will become a voter is not ready.
    #[seeded_bug(ChartBug::JoiningVoterIsReplica, probe.ready.body().is_some() => true)]
    fn has_third_replica(&self) -> bool {
        let is_replica = |probe: &PeerProbe| {
            probe.staying.reporter(self.release, State::Staying) == Some(THIRD_POD)
                && probe.ready.body().is_some()
                && Metrics::parse(&probe.metrics)
                    .is_some_and(|metrics| metrics.is_learner && self.metrics.known.contains(&metrics.id))
        };
        self.release.is_replica(THIRD_POD) || self.probes.iter().any(is_replica)
    }

    fn member(&self, id: u64) -> Option<&Member> {
        self.members?.iter().find(|member| member.id == id)
    }

    #[seeded_bug(ChartBug::AnyMemberCounts, !is_peer => false)]
    #[seeded_bug(ChartBug::OpenPortIsTerminating, terminating.is_some() => _ || probe.terminating == Answer::Silent)]
    #[seeded_bug(ChartBug::SilentPodStays, staying.is_some() => { let _ = staying; true })]
    fn voter(&self, probe: &PeerProbe) -> Option<(u64, Voter)> {
        let metrics = Metrics::parse(&probe.metrics)?;
        let is_peer = metrics.id != self.metrics.id && self.metrics.known.contains(&metrics.id);
        if !is_peer || metrics.is_learner || probe.ready.body().is_none() {
            return None;
        }
        let terminating = probe.terminating.reporter(self.release, State::Terminating);
        let staying = probe.staying.reporter(self.release, State::Staying);
        let is_terminating = terminating.is_some();
        // Of two deleted pods, the one with the higher number goes first.
        let pod = terminating.or_else(|| self.member(metrics.id)?.pod);
        let voter = Voter {
            connected: metrics.connected,
            is_terminating,
            outlasts_us: (staying.is_some() && !is_terminating) || pod.is_some_and(|pod| pod < self.pod),
        };
        Some((metrics.id, voter))
    }

    /// Returns whether all voters that still run were deleted too, so that nobody is left to wait for.
    #[seeded_bug(ChartBug::HiddenMemberIsDown, connected.any(..) => { let _ = &mut connected; false })]
    fn are_all_terminating(&self, voters: &BTreeMap<u64, Voter>) -> bool {
        let is_learner = |id: u64| {
            let mut reports = self
                .probes
                .iter()
                .filter_map(|probe| Metrics::parse(&probe.metrics));
            self.member(id).is_some_and(|member| member.is_learner)
                || reports.any(|metrics| metrics.id == id && metrics.is_learner)
        };
        let mut connected = self.metrics.connected.iter();
        let has_hidden_voter = connected.any(|id| !voters.contains_key(id) && !is_learner(*id));
        !has_hidden_voter && !voters.is_empty() && voters.values().all(|voter| voter.is_terminating)
    }
}

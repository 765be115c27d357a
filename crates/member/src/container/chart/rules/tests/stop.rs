//! Deletes pods of a release, and lets their hooks decide at the same time, round after round.

use super::super::reply::{DNS_CACHE_TIME, Lookup, State};
use super::super::stop::{Metrics, PeerProbe, Stop, THIRD_POD, View};
use super::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::fmt::Write;
use std::time::Duration;

const SEEDS: u64 = 3000;
const ROUND: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Debug)]
struct Pod {
    is_up: bool,
    is_deleted: bool,
    /// A network policy blocks the ports of its states.
    is_mute: bool,
    /// While its own member is down, it runs one of another cluster, as from a wrong volume.
    has_stranger: bool,
    path: Path,
}

/// How far a pod that has lost its volume has come.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Joining {
    /// It has removed its old member, and has no new one yet.
    Unlisted,
    Learner,
}

#[derive(Debug)]
struct World {
    /// The pods from this number on are replicas.
    voters: u32,
    /// The state of the pod after two voters, if it will become the third.
    joining: Option<Joining>,
    /// Whether the two voters have started before the release got further pods.
    has_grown: bool,
    /// Whether a DNS cache still denies the third pod.
    is_denial_cached: bool,
    /// Whether lookups of the third pod fail.
    is_lookup_failing: bool,
    pods: Vec<Pod>,
    /// Two pods that do not reach each other.
    cut: Option<[u32; 2]>,
    can_log_in: bool,
}

impl World {
    fn random(seed: u64) -> World {
        let random = &mut StdRng::seed_from_u64(seed);
        let voters = *[2, 2, 3, 3, 3, 4, 5].choose(random).unwrap();
        let count = voters + random.random_range(0..2);
        let is_noisy = random.random_bool(0.5);
        let paths = Vec::from_iter(Path::all(count));
        // A mesh or a DNS cache often affects several pods alike.
        let common = *paths.choose(random).unwrap();
        let pods = (0..count).map(|_| Pod {
            is_up: random.random_bool(0.85),
            is_deleted: random.random_bool(0.4),
            is_mute: is_noisy && random.random_bool(0.2),
            has_stranger: random.random_bool(0.3),
            path: match random.random_range(0..5) {
                0 if is_noisy => *paths.choose(random).unwrap(),
                1 | 2 if is_noisy => common,
                3 => Path::Sidecar,
                _ => Path::Direct,
            },
        });
        let pods = pods.collect();
        let pair = [random.random_range(0..voters), random.random_range(0..voters)];
        World {
            voters,
            pods,
            // A member that is both partitioned and hidden cannot be told from one that is down.
            cut: (!is_noisy && random.random_bool(0.3)).then_some(pair),
            can_log_in: random.random_bool(0.8),
            joining: [None, Some(Joining::Unlisted), Some(Joining::Learner)][random.random_range(0..3)]
                .filter(|_| (voters, count) == (2, 3)),
            has_grown: voters == 2 && random.random_bool(0.5),
            is_denial_cached: random.random_bool(0.5),
            is_lookup_failing: random.random_bool(0.2),
        }
    }

    fn future_voters(&self) -> u32 {
        self.voters + u32::from(self.joining.is_some())
    }

    fn numbers(&self) -> std::ops::Range<u32> {
        0..self.pods.len() as u32
    }

    /// Returns the pods that have a member.
    fn members(&self) -> impl Iterator<Item = u32> {
        self.numbers().filter(|pod| self.has_member(*pod))
    }

    fn has_member(&self, pod: u32) -> bool {
        pod < self.voters || self.joining != Some(Joining::Unlisted)
    }

    fn look_up_third_pod(&self, now: Duration) -> Lookup {
        match self.pods.get(THIRD_POD as usize) {
            _ if self.is_lookup_failing => Lookup::Failed,
            Some(_) if !self.is_denial_cached || now > DNS_CACHE_TIME => Lookup::Found,
            _ => Lookup::Missing,
        }
    }

    fn pod(&self, number: u32) -> Pod {
        self.pods[number as usize]
    }

    fn are_connected(&self, a: u32, b: u32) -> bool {
        let is_cut = a != b && [Some([a, b]), Some([b, a])].contains(&self.cut);
        self.pod(a).is_up && self.pod(b).is_up && !is_cut
    }

    /// Returns whether one of these voters can be elected by the others.
    fn has_quorum(&self, runs: impl Fn(u32) -> bool) -> bool {
        let voters = (0..self.voters).filter(|pod| runs(*pod));
        let votes = |leader| {
            voters
                .clone()
                .filter(|pod| self.are_connected(leader, *pod))
                .count() as u32
        };
        voters.clone().any(|leader| votes(leader) * 2 > self.voters)
    }

    fn metrics(&self, pod: u32, first_id: u64) -> Answer {
        let id = |pod| format!("{:x}", first_id + u64::from(pod));
        let own = id(pod);
        let mut text = format!("etcd_server_id{{server_id=\"{own}\"}} 1\netcd_server_has_leader 1\n");
        writeln!(text, "etcd_server_is_learner {}", u8::from(pod >= self.voters)).unwrap();
        for peer in self.members() {
            let labels = format!("{{Local=\"{own}\",Remote=\"{}\"}}", id(peer));
            let is_active = peer != pod && self.are_connected(pod, peer);
            writeln!(text, "etcd_network_known_peers{labels} 1").unwrap();
            writeln!(text, "etcd_network_active_peers{labels} {}", u8::from(is_active)).unwrap();
        }
        response(200, text)
    }

    fn probe(&self, number: u32) -> PeerProbe {
        let Pod {
            path,
            is_up,
            has_stranger,
            ..
        } = self.pod(number);
        if has_stranger && !is_up {
            return PeerProbe {
                ready: response(200, "ok"),
                metrics: self.metrics(number, OTHER_FIRST_ID),
                staying: response(200, State::Staying.report(&release(0).host(number))),
                terminating: Answer::Refused,
            };
        }
        let state = |state: State| {
            let report = |pod, domain| response(200, state.report(&format!("kv-{pod}.{domain}")));
            let ours = |number| {
                let pod = self.pod(number);
                (pod.is_up && !pod.is_mute && pod.is_deleted == (state == State::Terminating))
                    .then(|| report(number, DOMAIN))
            };
            path.carry(number, ours, |pod| {
                (state == State::Staying).then(|| report(pod, OTHER_DOMAIN))
            })
        };
        let ok = || response(200, "ok");
        let has_server = |pod| self.pod(pod).is_up && self.has_member(pod);
        let readiness = |pod| match pod >= self.voters && self.joining.is_some() {
            true => response(503, "non_learner failed"),
            false => ok(),
        };
        PeerProbe {
            ready: path.carry(
                number,
                |pod| has_server(pod).then(|| readiness(pod)),
                |_| Some(ok()),
            ),
            metrics: path.carry(
                number,
                |pod| has_server(pod).then(|| self.metrics(pod, FIRST_ID)),
                |pod| Some(self.metrics(pod, OTHER_FIRST_ID)),
            ),
            staying: state(State::Staying),
            terminating: state(State::Terminating),
        }
    }

    fn may_stop(&self, pod: u32, stop: &mut Stop, now: Duration) -> bool {
        let members = Vec::from_iter(self.members().map(|pod| (pod, pod >= self.voters)));
        let members = listed(DOMAIN, FIRST_ID, &members).filter(|_| self.can_log_in);
        let release = match self.has_grown {
            true => release(self.voters),
            false => Release {
                voters: Some(self.future_voters()),
                ..release(self.pods.len() as u32)
            },
        };
        let others = self.numbers().filter(|other| *other != pod);
        let view = View {
            release: &release,
            pod,
            metrics: &Metrics::parse(&self.metrics(pod, FIRST_ID)).unwrap(),
            members: members.as_deref(),
            probes: &Vec::from_iter(others.map(|other| self.probe(other))),
            third_pod: self.look_up_third_pod(now),
        };
        stop.may_stop(now, &view)
    }

    fn check(mut self) -> Verdict {
        let start = format!("{self:?}");
        let is_waiting = |pod: Pod| pod.is_up && pod.is_deleted;
        let has_survivor = (0..self.voters).any(|pod| self.pod(pod).is_up && !self.pod(pod).is_deleted);
        if !self.has_quorum(|_| true) {
            return Ok(());
        }
        let mut stops = Vec::from_iter(self.numbers().map(|_| Stop::default()));
        for now in (0..).map(|round| ROUND * round) {
            let deciding = (0..self.voters).filter(|pod| is_waiting(self.pod(*pod)));
            let stopping =
                Vec::from_iter(deciding.filter(|pod| self.may_stop(*pod, &mut stops[*pod as usize], now)));
            if stopping.is_empty() && now > DNS_CACHE_TIME {
                break;
            }
            for pod in stopping {
                self.pods[pod as usize].is_up = false;
            }
            let is_expendable = self.future_voters() < 3 || !has_survivor;
            ensure(
                is_expendable || self.has_quorum(|_| true),
                "loses the quorum",
                &start,
            )?;
        }
        // Pods that are older than a replica only know what it says about itself.
        let has_unknown_replica = self.has_grown
            && self
                .pods
                .get(THIRD_POD as usize)
                .is_some_and(|pod| !pod.is_up || pod.is_deleted || !self.can_log_in);
        let is_transparent = self.cut.is_none()
            && !has_unknown_replica
            && !(self.is_lookup_failing && self.voters == 2)
            && self.pods.iter().all(|pod| pod.path.reaches_pod() && !pod.is_mute);
        let mut waiting = (0..self.voters).filter(|pod| is_waiting(self.pod(*pod)));
        let is_needless =
            |waiting| self.future_voters() < 3 || !has_survivor || self.has_quorum(|pod| pod != waiting);
        ensure(
            !(is_transparent && waiting.any(is_needless)),
            "waits for nothing",
            &start,
        )
    }
}

pub(super) fn deletions() -> Verdict {
    (0..SEEDS).try_for_each(|seed| World::random(seed).check())
}

#[test]
fn a_deleted_pod_waits_while_the_quorum_depends_on_it() {
    assert_eq!(deletions(), Ok(()));
}

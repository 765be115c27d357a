//! Deletes pods of a release, and lets their hooks decide at the same time, round after round.

use super::super::reply::State;
use super::super::stop::{Metrics, PeerProbe, View};
use super::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::fmt::Write;

const SEEDS: u64 = 3000;

#[derive(Clone, Copy, Debug)]
struct Pod {
    is_up: bool,
    is_deleted: bool,
    /// Runs the scripts of chart 0.4, which open the port of a state and send no reply.
    is_old: bool,
    path: Path,
}

#[derive(Debug)]
struct World {
    /// The pods from this number on are replicas.
    voters: u32,
    /// Whether the pod after two voters is a learner that will become the third.
    is_joining: bool,
    pods: Vec<Pod>,
    /// Two pods that do not reach each other.
    cut: Option<[u32; 2]>,
    can_log_in: bool,
}

impl World {
    fn random(seed: u64) -> World {
        let random = &mut StdRng::seed_from_u64(seed);
        let voters = *[2, 3, 3, 3, 4, 5].choose(random).unwrap();
        let count = voters + random.random_range(0..2);
        let is_noisy = random.random_bool(0.5);
        let paths = Vec::from_iter(Path::all(count));
        // A mesh or a DNS cache often affects several pods alike.
        let common = *paths.choose(random).unwrap();
        let pods = (0..count).map(|_| Pod {
            is_up: random.random_bool(0.85),
            is_deleted: random.random_bool(0.4),
            is_old: random.random_bool(0.2),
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
            is_joining: (voters, count) == (2, 3) && random.random_bool(0.5),
        }
    }

    fn future_voters(&self) -> u32 {
        self.voters + u32::from(self.is_joining)
    }

    fn numbers(&self) -> std::ops::Range<u32> {
        0..self.pods.len() as u32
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
        for peer in self.numbers() {
            let labels = format!("{{Local=\"{own}\",Remote=\"{}\"}}", id(peer));
            let is_active = peer != pod && self.are_connected(pod, peer);
            writeln!(text, "etcd_network_known_peers{labels} 1").unwrap();
            writeln!(text, "etcd_network_active_peers{labels} {}", u8::from(is_active)).unwrap();
        }
        response(200, text)
    }

    fn probe(&self, number: u32) -> PeerProbe {
        let path = self.pod(number).path;
        let state = |state: State| {
            let report = |pod, domain| response(200, state.report(&format!("kv-{pod}.{domain}")));
            let ours = |number| {
                let pod = self.pod(number);
                match (
                    pod.is_up && pod.is_deleted == (state == State::Terminating),
                    pod.is_old,
                ) {
                    (true, false) => Some(report(number, DOMAIN)),
                    (true, true) if pod.is_deleted => Some(Answer::Silent),
                    _ => None,
                }
            };
            path.carry(number, ours, |pod| {
                (state == State::Staying).then(|| report(pod, OTHER_DOMAIN))
            })
        };
        let ok = || response(200, "ok");
        PeerProbe {
            ready: path.carry(number, |pod| self.pod(pod).is_up.then(ok), |_| Some(ok())),
            metrics: path.carry(
                number,
                |pod| self.pod(pod).is_up.then(|| self.metrics(pod, FIRST_ID)),
                |pod| Some(self.metrics(pod, OTHER_FIRST_ID)),
            ),
            staying: state(State::Staying),
            terminating: state(State::Terminating),
        }
    }

    fn may_stop(&self, pod: u32) -> bool {
        let members = Vec::from_iter(self.numbers().map(|pod| (pod, pod >= self.voters)));
        let members = listed(DOMAIN, FIRST_ID, &members).filter(|_| self.can_log_in);
        let release = Release {
            voters: Some(self.future_voters()),
            ..release(self.pods.len() as u32)
        };
        let others = self.numbers().filter(|other| *other != pod);
        let view = View {
            release: &release,
            pod,
            metrics: &Metrics::parse(&self.metrics(pod, FIRST_ID)).unwrap(),
            members: members.as_deref(),
            probes: &Vec::from_iter(others.map(|other| self.probe(other))),
        };
        view.may_stop()
    }

    fn check(mut self) -> Verdict {
        let start = format!("{self:?}");
        let is_waiting = |pod: Pod| pod.is_up && pod.is_deleted;
        let has_survivor = (0..self.voters).any(|pod| self.pod(pod).is_up && !self.pod(pod).is_deleted);
        if !self.has_quorum(|_| true) {
            return Ok(());
        }
        loop {
            let deciding =
                (0..self.voters).filter(|pod| is_waiting(self.pod(*pod)) && !self.pod(*pod).is_old);
            let stopping = Vec::from_iter(deciding.filter(|pod| self.may_stop(*pod)));
            let Some(highest) = stopping.last().copied() else {
                break;
            };
            for pod in stopping {
                self.pods[pod as usize].is_up = false;
            }
            // An old pod may stop at the same time, unless it waits for a deleted pod with a higher number.
            let has_left = |pod: u32| pod > highest && self.pod(pod).is_old && self.pod(pod).is_deleted;
            let is_expendable = self.future_voters() < 3 || !has_survivor;
            ensure(
                is_expendable || self.has_quorum(|pod| !has_left(pod)),
                "loses the quorum",
                &start,
            )?;
        }
        let is_plain = |pod: &Pod| pod.path == Path::Direct || (pod.path == Path::Sidecar && !pod.is_old);
        let is_transparent = self.cut.is_none()
            && self
                .pods
                .iter()
                .all(|pod| is_plain(pod) && !(pod.is_old && pod.is_deleted));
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

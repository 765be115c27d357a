//! Models of a release behind an unreliable network. They know the true state of every pod, give the rules only the bytes that
//! a pod would receive, and check the consequences of each decision.

mod lifetime;
mod stop;
mod volumes;

use super::ChartBug;
use super::release::{Member, Release};
use super::reply::Answer;
use model::pb::etcdserverpb as pb;

const DOMAIN: &str = "kv-headless.ours.svc.cluster.local";
/// A release of the same name in another namespace.
const OTHER_DOMAIN: &str = "kv-headless.theirs.svc.cluster.local";
/// ID of the member of pod 0. Those of further pods follow.
const FIRST_ID: u64 = 0xa0;
const OTHER_FIRST_ID: u64 = 0xf0;

type Verdict = Result<(), String>;

/// What becomes of a request to a pod.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Path {
    Direct,
    /// A sidecar passes requests on, and accepts connections to closed ports too.
    Sidecar,
    /// A sidecar accepts every connection, and then closes it or hangs.
    Swallowed,
    /// A sidecar answers every request itself, with this status.
    Answered(u16),
    /// The DNS has an old address, which now belongs to this pod.
    Stale(u32),
    /// The DNS has an old address, which now belongs to the pod of the same name in another namespace.
    Foreign,
    /// The DNS does not respond.
    NoDns,
}

impl Path {
    fn all(pods: u32) -> impl Iterator<Item = Path> + Clone {
        use Path::*;
        let fixed = [
            Direct,
            Sidecar,
            Swallowed,
            Answered(200),
            Answered(503),
            Foreign,
            NoDns,
        ];
        fixed.into_iter().chain((0..pods).map(Stale))
    }

    /// Returns the answer to a request for `pod`. `ours` and `theirs` are the servers of the two releases, which return
    /// `None` for a closed port.
    fn carry(
        self,
        pod: u32,
        ours: impl Fn(u32) -> Option<Answer>,
        theirs: impl Fn(u32) -> Option<Answer>,
    ) -> Answer {
        match self {
            Path::Direct => ours(pod).unwrap_or(Answer::Refused),
            Path::Sidecar => ours(pod).unwrap_or(Answer::Silent),
            Path::Swallowed => Answer::Silent,
            Path::Answered(status) => response(status, "empty"),
            Path::Stale(other) => ours(other).unwrap_or(Answer::Refused),
            Path::Foreign => theirs(pod).unwrap_or(Answer::Refused),
            Path::NoDns => Answer::Unreachable,
        }
    }

    fn reaches_pod(self) -> bool {
        matches!(self, Path::Direct | Path::Sidecar)
    }
}

fn response(status: u16, body: impl Into<String>) -> Answer {
    let body = body.into();
    Answer::Response { status, body }
}

fn release(replicas: u32) -> Release {
    Release {
        set: "kv".into(),
        domain: DOMAIN.into(),
        replicas,
        voters: None,
    }
}

/// Returns what the rules make of the member list of a cluster. The first pod sends it; each has a flag for a learner.
fn listed(domain: &str, first_id: u64, pods: &[(u32, bool)]) -> Option<Vec<Member>> {
    let list = Vec::from_iter(pods.iter().map(|(pod, is_learner)| pb::Member {
        id: first_id + u64::from(*pod),
        peer_urls: vec![format!("http://kv-{pod}.{domain}:2380")],
        is_learner: *is_learner,
        ..Default::default()
    }));
    let header = pb::ResponseHeader {
        member_id: list.first()?.id,
        ..Default::default()
    };
    release(0).members(Some(&header), &list)
}

/// Returns every sequence of `length` choices.
fn combinations<T: Copy>(choices: &[T], length: usize) -> impl Iterator<Item = Vec<T>> {
    let choice =
        move |number: usize, place| choices[number / choices.len().pow(place as u32) % choices.len()];
    (0..choices.len().pow(length as u32))
        .map(move |number| (0..length).map(|place| choice(number, place)).collect())
}

fn ensure(holds: bool, fault: &str, world: &impl std::fmt::Debug) -> Verdict {
    if holds {
        Ok(())
    } else {
        Err(format!("{fault}: {world:?}"))
    }
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, ChartBug, || {
    let models = [
        volumes::exits,
        volumes::scale_downs,
        volumes::empty_pods,
        stop::deletions,
        lifetime::releases,
    ];
    models.iter().any(|model| model().is_err())
});

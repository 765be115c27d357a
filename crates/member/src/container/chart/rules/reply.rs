//! What a pod says about itself, and what others can conclude from a request to it.

use super::ChartBug;
use super::release::Release;
use std::net::IpAddr;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which CoreDNS, as kubeadm configures it, can deny the name of a new pod.
pub(super) const DNS_CACHE_TIME: Duration = Duration::from_secs(30);

/// A state that a pod reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum State {
    /// Its volume has never had a member.
    Empty,
    /// Its volume has lost the data of its member.
    Emptied,
    /// It is being deleted.
    Terminating,
    /// It is not being deleted.
    Staying,
}

impl State {
    /// Returns the port on which a pod reports this state.
    pub(crate) fn port(self) -> u16 {
        match self {
            State::Empty | State::Emptied => 2382,
            State::Terminating => 2383,
            State::Staying => 2384,
        }
    }

    fn word(self) -> &'static str {
        match self {
            State::Empty => "empty",
            State::Emptied => "emptied",
            State::Terminating => "terminating",
            State::Staying => "staying",
        }
    }

    /// Returns the body of the reply. The host name tells apart pods of the same name in different namespaces.
    pub(crate) fn report(self, host: &str) -> String {
        format!("{host} {}\n", self.word())
    }
}

/// The outcome of an HTTP request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// The name has no address, or nothing responds at the address.
    Unreachable,
    /// The port is closed.
    Refused,
    /// Something accepted the connection, and then closed it or sent no response in time.
    Silent,
    Response {
        status: u16,
        body: String,
    },
}

impl Answer {
    /// Returns the body of a successful response.
    pub(crate) fn body(&self) -> Option<&str> {
        match self {
            Answer::Response { status: 200, body } => Some(body),
            _ => None,
        }
    }

    /// Returns the pod of the release that reports `state` with this answer.
    pub(crate) fn reporter(&self, release: &Release, state: State) -> Option<u32> {
        let host = self.body()?.trim_end().strip_suffix(state.word())?;
        release.pod_at(host.strip_suffix(' ')?)
    }
}

/// What the DNS says about a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lookup {
    Found,
    /// The DNS works, and does not know the name.
    Missing,
    /// A timeout, a refusal or an error of the server, none of which says anything about the name.
    Failed,
}

impl Lookup {
    /// Combines repeated lookups of one name. `control` is the lookup of a name that certainly exists.
    #[seeded_bug(ChartBug::FailedLookupIsMissing, attempts.contains(&Lookup::Failed) => false)]
    #[seeded_bug(ChartBug::AnyDnsIsBelieved, control != Lookup::Found => { let _ = control; false })]
    pub(crate) fn conclude(attempts: &[Lookup], control: Lookup) -> Lookup {
        if attempts.contains(&Lookup::Found) {
            Lookup::Found
        } else if attempts.contains(&Lookup::Failed) || control != Lookup::Found {
            Lookup::Failed
        } else {
            Lookup::Missing
        }
    }
}

/// Returns whether the pods that were found have all addresses of the headless Service. The other pods then have no name,
/// even if their lookups fail.
#[seeded_bug(ChartBug::AnyServiceListIsComplete, !service.is_empty() => true)]
pub(crate) fn are_all_pods(found: &[IpAddr], service: &[IpAddr]) -> bool {
    !service.is_empty() && service.iter().all(|address| found.contains(address))
}

/// The result of asking a pod whether its volume is empty.
#[derive(Clone, Debug)]
pub(crate) struct VolumeProbe {
    pub(crate) pod: u32,
    pub(crate) lookup: Lookup,
    pub(crate) answer: Answer,
}

impl VolumeProbe {
    /// Returns whether this very pod has reported a volume without data.
    #[seeded_bug(ChartBug::OpenPortIsEmpty, if self.answer == Answer::Silent { return true })]
    #[seeded_bug(ChartBug::UnnamedPodIsEmpty, if self.lookup == Lookup::Missing { return true })]
    pub(crate) fn is_empty(&self, release: &Release) -> bool {
        self.reports(release, State::Empty) || self.reports(release, State::Emptied)
    }

    #[seeded_bug(ChartBug::AnyPodReplies, reporter == Some(self.pod) => reporter.is_some())]
    pub(crate) fn reports(&self, release: &Release, state: State) -> bool {
        let reporter = self.answer.reporter(release, state);
        reporter == Some(self.pod)
    }
}

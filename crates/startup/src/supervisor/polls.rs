//! The requests with which a running member sends its profile, and gets those of the others.

use super::{Supervisor, TICK};
use crate::divergence::{Guard, Profile, Target};
use crate::files::blocking::yield_after_blocking;
use crate::founding::Stage;
use crate::{Answer, Network, Node};
use futures::StreamExt;
use futures::stream::{FuturesOrdered, FuturesUnordered};
use model::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// Interval of requests to a member that is not connected. Shorter than [`crate::founding::LISTEN_TIME`].
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// Interval of requests to a former member, and to a connected one while the cluster lacks a founding ID or has a rival.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Interval of requests to a connected member that runs etcd. Each costs it new connections, and its successor calls by itself.
const ETCD_POLL_INTERVAL: Duration = Duration::from_secs(300);
/// Time limit of a request.
pub(super) const POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of the handshake of a call beside an unanswered request. It is longer than an empty process listens, and keeps
/// handshakes from piling up at a slow member.
const EXTRA_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of the guard from which requests are sent.
pub(super) struct Round {
    pub(crate) own: Profile,
    /// Number of the changes of the profile that peers get at once.
    pub(crate) version: u64,
    pub(crate) targets: Vec<Target>,
    pub(crate) time_of_day: u64,
    pub(crate) has_rivals: bool,
}

/// The last request to a member.
struct Poll {
    sent: Instant,
    /// Version of the profile that the member has received.
    delivered: Option<u64>,
    is_running: bool,
    /// Whether the response was that of etcd, or of a version without profiles, and the connection has lasted since.
    is_etcd: bool,
}

enum Outcome {
    Response(String, Box<Profile>),
    /// The machine is reachable, and runs no process with data.
    Vacancy,
    Silence,
}

impl Supervisor {
    /// Asks the other members until this one fails.
    pub(super) async fn poll(&self, node: &dyn Node) {
        let mut polls = BTreeMap::<(MemberId, Vec<String>), Poll>::new();
        let key = |target: &Target| (target.id, target.urls.clone());
        let (mut requests, mut barriers) = (FuturesUnordered::new(), FuturesUnordered::new());
        while let Some(round) = self.update(Guard::tick).await {
            yield_after_blocking().await;
            let now = Instant::now();
            polls.retain(|known, _| round.targets.iter().any(|target| key(target) == *known));
            for target in &round.targets {
                let is_connected =
                    node.is_connected(target.id) && !target.has_moved && !self.gate.denies(target.id.0);
                polls
                    .entry(key(target))
                    .and_modify(|poll| poll.is_etcd &= is_connected);
                let last = polls.get(&key(target));
                if last.is_none_or(|poll| poll.is_due(target, &round, is_connected)) {
                    let is_extra = last.is_some_and(|poll| poll.is_running);
                    polls.insert(
                        key(target),
                        Poll {
                            sent: Instant::now(),
                            delivered: None,
                            is_running: true,
                            is_etcd: false,
                        },
                    );
                    let (own, target, version, sent) = (
                        round.own.clone(),
                        target.clone(),
                        round.version,
                        round.time_of_day,
                    );
                    requests.push(
                        async move { (self.ask(&target, &own, is_extra).await, target, version, sent) },
                    );
                }
            }
            let own = &round.own;
            let is_starting = own.record().stage == Stage::New || (own.status.is_ready && !own.has_served());
            let pause = if is_starting { TICK } else { POLL_INTERVAL };
            let next_round = next_round(polls.values().map(|poll| poll.sent), now, pause);
            tokio::select! {
                biased;
                Some((outcome, target, version, sent)) = requests.next() => {
                    let Some(outcome) = outcome else { continue };
                    if let Some(poll) = polls.get_mut(&key(&target)) {
                        poll.is_running = false;
                        poll.is_etcd = matches!(&outcome, Outcome::Response(_, other) if !other.has_founding);
                        poll.delivered = matches!(outcome, Outcome::Response(..)).then_some(version);
                    }
                    if let Some(process) = self.on_outcome(&target, outcome, sent).await {
                        barriers.push(async move { node.has_quorum().await.then_some(process) });
                    }
                }
                Some(confirmed) = barriers.next() => {
                    if let Some(process) = confirmed {
                        self.update(|guard, _| guard.on_quorum(process)).await;
                    }
                }
                () = self.changed.notified() => {}
                () = node.ready(), if !own.status.is_ready => {}
                () = sleep_until(next_round) => {}
            }
        }
    }

    /// Returns the process for which the guard needs a read barrier.
    async fn on_outcome(&self, target: &Target, outcome: Outcome, sent: u64) -> Option<u64> {
        let mut newcomer = None;
        let event = |guard: &mut Guard, now: Duration| match outcome {
            Outcome::Response(url, other) => newcomer = guard.on_response(target, url, *other, sent, now),
            Outcome::Vacancy => guard.on_vacancy(target),
            Outcome::Silence => guard.on_silence(target),
        };
        self.update(event).await?;
        newcomer
    }

    /// Sends a request to a member. The failure of an extra call proves nothing.
    async fn ask(&self, target: &Target, own: &Profile, is_extra: bool) -> Option<Outcome> {
        let handshake_timeout = match is_extra {
            true => EXTRA_HANDSHAKE_TIMEOUT,
            false => POLL_TIMEOUT,
        };
        if let Some((url, other)) = ask_urls(&self.network, target, own, handshake_timeout).await {
            return Some(Outcome::Response(url, other));
        }
        if is_extra {
            return None;
        }
        match target.is_watched && timeout(POLL_TIMEOUT, self.is_vacant(target)).await == Ok(true) {
            true => Some(Outcome::Vacancy),
            false => Some(Outcome::Silence),
        }
    }

    async fn is_vacant(&self, target: &Target) -> bool {
        for url in &target.urls {
            if !self.network.refuses(url).await
                && !matches!(self.network.probe(url, None).await, Answer::Empty { .. })
            {
                return false;
            }
        }
        true
    }
}

impl Poll {
    fn is_due(&self, target: &Target, round: &Round, is_connected: bool) -> bool {
        let is_settled = round.own.record().stage.id().is_some() && !round.has_rivals;
        let interval = match self.delivered {
            // A connection attempt to a machine that was down can hang for seconds, and a process that starts there
            // listens for less time.
            _ if self.is_running && target.is_called && !is_connected => POLL_INTERVAL,
            _ if self.is_running => return false,
            _ if !target.is_peer && target.is_called => POLL_INTERVAL,
            _ if !target.is_peer => SLOW_POLL_INTERVAL,
            Some(delivered) if delivered != round.version => return true,
            Some(_) if is_connected && is_settled => return false,
            Some(_) if is_connected && self.is_etcd && round.own.status.is_ready && !round.has_rivals => {
                ETCD_POLL_INTERVAL
            }
            _ if is_connected => SLOW_POLL_INTERVAL,
            _ => POLL_INTERVAL,
        };
        self.sent.elapsed() >= interval
    }
}

/// Returns the first URL of a member that responds, and the profile from there. Asks all at once, because an empty process
/// would no longer listen after a silent URL.
async fn ask_urls(
    network: &Arc<dyn Network>,
    target: &Target,
    own: &Profile,
    handshake_timeout: Duration,
) -> Option<(String, Box<Profile>)> {
    let mut responses = FuturesOrdered::new();
    for url in &target.urls {
        let (network, own, url) = (network.clone(), own.clone(), url.clone());
        let (is_told, is_called) = (target.is_told, target.is_called);
        responses.push_back(async move {
            let request = async {
                if is_told {
                    return network
                        .exchange(&url, &own, handshake_timeout)
                        .await
                        .map(Box::new);
                }
                let caller = own.caller().filter(|_| is_called);
                match network.probe(&url, caller.as_ref()).await {
                    Answer::Running(other) => Some(other),
                    Answer::Silent | Answer::Empty { .. } | Answer::Starting => None,
                }
            };
            let other = timeout(POLL_TIMEOUT, request).await.ok()??;
            Some((url, other))
        });
    }
    while let Some(response) = responses.next().await {
        if response.is_some() {
            // That URL may lead to someone else, so the other calls must still arrive.
            if !responses.is_empty() {
                tokio::spawn(responses.count());
            }
            return response;
        }
    }
    None
}

/// Returns the time at which the next call may be due. Rounds that other events cause must not postpone it.
fn next_round(sent: impl Iterator<Item = Instant>, now: Instant, pause: Duration) -> Instant {
    let due = sent.map(|sent| sent + POLL_INTERVAL).filter(|due| *due > now);
    due.fold(now + pause, Instant::min)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Caller;
    use futures::FutureExt;
    use tokio::sync::mpsc;

    /// Never responds at the URL `silent`. Reports the calls that arrive, those at `slow` after a pause.
    struct Urls(mpsc::UnboundedSender<String>);

    #[async_trait::async_trait]
    impl Network for Urls {
        async fn probe(&self, _: &str, _: Option<&Caller>) -> Answer {
            unreachable!("peers are told")
        }

        async fn exchange(&self, url: &str, _: &Profile, _: Duration) -> Option<Profile> {
            match url {
                "silent" => std::future::pending().await,
                "slow" => tokio::task::yield_now().await,
                _ => {}
            }
            self.0.send(url.to_owned()).unwrap();
            Some(Profile::of_earlier_program(url, 1, Vec::new()))
        }
    }

    /// Faults: silence or a response at one URL keeps the call from the next, or a silent URL delays a response.
    #[tokio::test]
    async fn all_urls_of_a_member_are_called_at_once() {
        let own = Profile::of_earlier_program("own", 1, Vec::new());
        let ask = |urls: [&str; 2]| {
            let target = Target {
                id: MemberId(2),
                urls: urls.map(str::to_owned).into(),
                is_peer: true,
                is_told: true,
                is_watched: false,
                is_called: true,
                has_moved: false,
            };
            let (sender, arrived) = mpsc::unbounded_channel();
            let network: Arc<dyn Network> = Arc::new(Urls(sender));
            let response = ask_urls(&network, &target, &own, POLL_TIMEOUT).now_or_never();
            (response.flatten().map(|(url, _)| url), arrived)
        };
        assert_eq!(ask(["silent", "quick"]).1.recv().await.unwrap(), "quick");
        assert_eq!(ask(["quick", "silent"]).0.unwrap(), "quick");

        let (response, mut arrived) = ask(["quick", "slow"]);
        assert_eq!(response.unwrap(), "quick");
        assert_eq!(arrived.recv().await.unwrap(), "quick");
        assert_eq!(arrived.recv().await.unwrap(), "slow");
    }

    /// Faults: a response shortly before a call doubles the gap between two calls, or an old request causes a busy loop.
    #[test]
    fn a_round_in_between_does_not_postpone_a_call() {
        let first = Instant::now();
        let at = |millis| first + Duration::from_millis(millis);
        let after = |now, pause| next_round([at(0), at(100)].into_iter(), at(now), pause);
        assert_eq!(after(399, POLL_INTERVAL), at(400));
        assert_eq!(after(400, POLL_INTERVAL), at(500));
        assert_eq!(after(500, POLL_INTERVAL), at(900));
        assert_eq!(after(100, TICK), at(100) + TICK);
    }
}

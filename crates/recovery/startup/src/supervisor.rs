//! Runs the `Guard` of a member: exchanges profiles with the other members, and stores what changes.

mod promotion;

pub use promotion::{PromotionMarks, VoterSurvey};

use crate::files::blocking::{blocking, yield_after_blocking};
use crate::files::{self, Disk, Layout};
use crate::founding::{self, Quorum, Record, Stage, Status};
use crate::history::{Conflict, Gate, Guard, History, Profile, Promotion, Superseded, Target};
use crate::lobby::CALLERS_MAX;
use crate::plan::HELD_BACK;
use crate::{Answer, Error, Network, Node, Settings};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use membership::Member;
use model::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, info, warn};

/// Interval of the guard's clock until the member has served.
const TICK: Duration = Duration::from_millis(50);
/// Interval of requests to a member that is not connected. Shorter than [`founding::LISTEN_TIME`].
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// Interval of requests to a former member, and to a connected one while the cluster lacks a founding ID.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit of a request.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// Compares the history of a running member with that of the others.
pub struct Supervisor {
    layout: Layout,
    disk: Disk,
    network: Arc<dyn Network>,
    quorum: Quorum,
    campaigns_early: bool,
    /// The state that the start has stored.
    initial: (Profile, History),
    random: u128,
    /// Time for which the start has listened for calls.
    listened: Duration,
    gate: Arc<Gate>,
    stage: (watch::Sender<Stage>, watch::Receiver<Stage>),
    may_serve: watch::Sender<bool>,
    node: OnceLock<Arc<dyn Node>>,
    /// `None` until the log is replayed, and after a failure.
    state: Mutex<Option<State>>,
    /// Members whose requests were rejected since the last event.
    rejected: parking_lot::Mutex<BTreeSet<u64>>,
    changed: Notify,
    failure: watch::Sender<Option<Error>>,
}

struct State {
    guard: Guard,
    saved: (Record, History),
    began: Instant,
    /// The part of the profile whose changes peers get at once, and the number of these changes.
    announced: (Status, Vec<Member>, bool, bool, u64),
    version: u64,
    foreign: Vec<String>,
}

/// The last request to a member.
struct Poll {
    sent: Instant,
    /// Version of the profile that the member has received.
    delivered: Option<u64>,
    is_running: bool,
}

impl Supervisor {
    pub(crate) fn new(
        settings: &Settings,
        (disk, network): (Disk, Arc<dyn Network>),
        initial: (Profile, History),
        random: u128,
        listened: Duration,
    ) -> Supervisor {
        Supervisor {
            layout: settings.layout(),
            disk,
            network,
            quorum: settings.target_voters.map_or(Quorum::Majority, |_| Quorum::All),
            campaigns_early: settings.campaigns_early,
            stage: watch::channel(initial.0.record().stage),
            may_serve: watch::Sender::new(initial.1.has_served),
            initial,
            random,
            listened,
            gate: Arc::default(),
            node: OnceLock::new(),
            state: Mutex::default(),
            rejected: parking_lot::Mutex::default(),
            changed: Notify::new(),
            failure: watch::Sender::new(None),
        }
    }

    /// Exchanges profiles with the other members until the node stops. Must be called once, within a tokio runtime.
    pub fn spawn(self: &Arc<Self>, node: Arc<dyn Node>) {
        let _ = self.node.set(node.clone());
        if let Some(id) = self.stage().borrow().id() {
            node.set_founding(id.0);
        }
        let this = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = node.stopped() => {}
                () = this.run(&*node) => {}
            }
        });
    }

    /// Returns the durable stage of the founding.
    pub fn stage(&self) -> &watch::Receiver<Stage> {
        &self.stage.1
    }

    /// Returns the number with which this process identifies its requests.
    pub fn process(&self) -> u64 {
        self.initial.0.details.as_ref().map_or(0, |it| it.process)
    }

    /// Returns whether the requests of a process may pass, if its stage fits too.
    pub fn admits(&self, member: MemberId, process: Option<u64>) -> bool {
        self.gate.admits(member.0, process)
    }

    /// Returns whether the messages of a member must be dropped, even on an open connection.
    pub fn denies(&self, member: MemberId) -> bool {
        self.gate.denies(member.0)
    }

    /// Records a rejected request of a member with this cluster's ID.
    pub fn on_rejected_request(&self, member: MemberId) {
        let mut rejected = self.rejected.lock();
        if rejected.len() < CALLERS_MAX {
            rejected.insert(member.0);
        }
    }

    /// Handles the profile of another member, if there is one. Returns that of this member, unless it is not known yet.
    pub async fn exchange(&self, other: Option<Profile>) -> Option<Profile> {
        let updated = self.update(|guard, now| {
            if let Some(other) = other {
                guard.on_call(other, now);
            }
        });
        updated.await.map(|(profile, _, _)| profile)
    }

    /// Completes when the member may serve clients and write to the backup, as far as its history is concerned.
    pub async fn cleared(&self) {
        // The sender lives as long as `self`.
        let _ = self.may_serve.subscribe().wait_for(|may| *may).await;
    }

    /// Completes when the member must stop.
    pub async fn failed(&self) -> Error {
        let mut failure = self.failure.subscribe();
        let found = failure
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|it| it.clone());
        found.unwrap_or(Error::Removed)
    }

    /// Creates the guard after the replay. Before that, members that have started would seem not to have.
    async fn begin(&self, node: &dyn Node) -> Option<()> {
        let (mut own, mut history) = self.initial.clone();
        let began = Instant::now().checked_sub(self.listened)?;
        node.replayed().await.then_some(())?;
        // The log has its entries now, and no other member has seen them yet.
        if let Err(error) = blocking(|| Promotion::remove(&self.disk, &self.layout)) {
            return self.fail(error.into());
        }
        let has_peers = node.view()?.cluster.members().len() > 1;
        if own.record().stage == Stage::New && history.lineage.base.is_none() && has_peers {
            match node.digest().await {
                Ok(digest) => history.lineage.base = Some(digest),
                Err(error) => {
                    return self.fail(Error::Failed(format!("cannot read the restored data: {error}")));
                }
            }
            own.details.as_mut()?.lineage.base = history.lineage.base;
        }
        let guard = Guard::new(
            own,
            history,
            &node.view()?,
            self.quorum,
            self.random,
            self.gate.clone(),
        );
        *self.state.lock().await = Some(State {
            announced: announced(&guard),
            guard,
            saved: (self.initial.0.record().clone(), self.initial.1.clone()),
            began,
            version: 0,
            foreign: Vec::new(),
        });
        Some(())
    }

    async fn run(&self, node: &dyn Node) {
        if self.begin(node).await.is_none() {
            return;
        }
        let mut polls = BTreeMap::<MemberId, Poll>::new();
        let mut requests = FuturesUnordered::new();
        while let Some((own, version, targets)) = self.update(Guard::tick).await {
            yield_after_blocking().await;
            polls.retain(|id, _| targets.iter().any(|target| target.id == *id));
            for target in targets {
                let is_connected =
                    node.is_connected(target.id) && !target.has_moved && !self.gate.denies(target.id.0);
                let is_due = |poll: &Poll| poll.is_due(&target, &own, version, is_connected);
                if polls.get(&target.id).is_none_or(is_due) {
                    let (sent, delivered, is_running) = (Instant::now(), None, true);
                    polls.insert(
                        target.id,
                        Poll {
                            sent,
                            delivered,
                            is_running,
                        },
                    );
                    let own = own.clone();
                    requests.push(async move { (self.ask(&target, &own).await, target, version) });
                }
            }
            let is_starting = own.record().stage == Stage::New || (own.status.is_ready && !own.has_served());
            tokio::select! {
                biased;
                Some((response, target, version)) = requests.next() => {
                    if let Some(poll) = polls.get_mut(&target.id) {
                        (poll.is_running, poll.delivered) = (false, response.as_ref().map(|_| version));
                    }
                    self.update(|guard, now| match response {
                        Some((url, other)) => guard.on_response(&target, url, other, now),
                        None => guard.on_silence(&target),
                    })
                    .await;
                }
                () = self.changed.notified() => {}
                () = node.ready(), if !own.status.is_ready => {}
                () = sleep(if is_starting { TICK } else { POLL_INTERVAL }) => {}
            }
        }
    }

    /// Returns the profile from the first URL of a member that responds.
    async fn ask(&self, target: &Target, own: &Profile) -> Option<(String, Profile)> {
        for url in &target.urls {
            let request = async {
                match target.is_peer {
                    true => self.network.exchange(url, own).await,
                    false => match self
                        .network
                        .probe(url, own.caller().filter(|_| target.is_called).as_ref())
                        .await
                    {
                        Answer::Running(other) => Some(*other),
                        Answer::Silent | Answer::Empty { .. } | Answer::Starting => None,
                    },
                }
            };
            if let Ok(Some(other)) = timeout(POLL_TIMEOUT, request).await {
                return Some((url.clone(), other));
            }
        }
        None
    }

    /// Passes an event to the guard, and makes its state durable. Returns the profile, its version, and the members to ask.
    async fn update(&self, event: impl FnOnce(&mut Guard, Duration)) -> Option<(Profile, u64, Vec<Target>)> {
        let node = self.node.get()?;
        let mut locked = self.state.lock().await;
        let state = locked.as_mut()?;
        let (before, was_held_back) = (state.guard.profile().record().stage, state.guard.is_held_back());
        state.guard.set_view(&node.view()?);
        for member in std::mem::take(&mut *self.rejected.lock()) {
            state.guard.on_rejected_request(member);
        }
        event(&mut state.guard, state.began.elapsed());
        // No await follows: a caller that disconnects must not cancel the step between a decision and its record.
        if let Err(error) = self.commit(state) {
            *locked = None;
            return self.fail(error);
        }
        state.guard.admit();
        let guard = &state.guard;
        if announced(guard) != state.announced {
            (state.announced, state.version) = (announced(guard), state.version + 1);
            self.changed.notify_one();
        }
        if guard.is_held_back() && !was_held_back {
            warn!(reason = HELD_BACK, "not founding a new cluster");
        }
        if guard.profile().record().stage != before {
            self.enter_stage(node, guard.profile().record(), before);
        }
        if guard.history().has_served {
            self.may_serve
                .send_if_modified(|may| !std::mem::replace(may, true));
        }
        state.report_foreign(&**node);
        Some((
            state.guard.profile().clone(),
            state.version,
            state.guard.targets(),
        ))
    }

    /// Stores what has changed. Fails if this member must stop.
    fn commit(&self, state: &mut State) -> Result<(), Error> {
        let (own, history) = (state.guard.profile(), state.guard.history());
        if let Some(conflict) = state.guard.conflict() {
            return Err(blocking(|| yield_to(&conflict, own, &self.disk, &self.layout)));
        }
        if *history != state.saved.1 {
            match blocking(|| history.store(&self.disk, &self.layout)) {
                // A member with a full disk can still serve reads and free space. The file only helps its next start.
                Err(error) if state.saved.1.has_served && is_full(&error) => {
                    warn!(%error, "cannot store the latest members and lineage");
                }
                stored => stored?,
            }
            state.saved.1 = history.clone();
        }
        if *own.record() != state.saved.0 {
            blocking(|| founding::file::store(&self.disk, &self.layout, own.record()))?;
            state.saved.0 = own.record().clone();
        }
        Ok(())
    }

    fn fail<T>(&self, error: Error) -> Option<T> {
        self.failure.send_replace(Some(error));
        None
    }

    fn enter_stage(&self, node: &Arc<dyn Node>, record: &Record, before: Stage) {
        if let Some(id) = record.stage.id() {
            info!(founding = %id, "the cluster has a founding ID");
            node.set_founding(id.0);
        }
        self.stage.0.send_replace(record.stage);
        // The first election has failed while the members were waiting. One of them repeats it once all are connected.
        if before == Stage::New && self.campaigns_early && record.promised.directory == record.directory {
            let node = node.clone();
            tokio::spawn(async move {
                sleep(2 * TICK).await;
                node.campaign();
            });
        }
    }
}

/// Records a conflict if it must outlast a restart. Returns the error with which the member stops.
pub(crate) fn yield_to(conflict: &Conflict, own: &Profile, disk: &Disk, layout: &Layout) -> Error {
    match conflict {
        Conflict::Removed => return Error::Removed,
        Conflict::Follows(_) => return Error::Restart,
        _ => {}
    }
    let mut message = conflict.explain(own, layout);
    if let Some(urls) = conflict.lasting_urls(own) {
        let (directory, urls) = (Some(own.record().directory), urls.to_vec());
        if let Err(error) = (Superseded { directory, urls }).store(disk, layout) {
            message = format!(
                "{message}. Do not start it before that, because this could not be recorded: {error}"
            );
        }
    }
    Error::Failed(message)
}

fn is_full(error: &files::Error) -> bool {
    error.to_string().contains("No space left on device")
}

fn announced(guard: &Guard) -> (Status, Vec<Member>, bool, bool, u64) {
    let own = guard.profile();
    (
        own.status.clone(),
        own.members.clone(),
        own.has_leader(),
        own.has_served(),
        guard.term(),
    )
}

impl State {
    fn report_foreign(&mut self, node: &dyn Node) {
        let foreign = self.guard.foreign_urls();
        if foreign == self.foreign {
            return;
        }
        for url in foreign.iter().filter(|url| !self.foreign.contains(url)) {
            error!(
                url,
                "peer has another history of this cluster, or has lost its data; exchanging nothing with it"
            );
        }
        let problem = || format!("the members at {} have another history", foreign.join(", "));
        node.set_problem((!foreign.is_empty()).then(problem));
        self.foreign = foreign;
    }
}

impl Poll {
    fn is_due(&self, target: &Target, own: &Profile, version: u64, is_connected: bool) -> bool {
        let interval = match self.delivered {
            // A connection attempt to a machine that was down can hang for seconds, and a process that starts there
            // listens for less time.
            _ if self.is_running && target.is_called && !is_connected => POLL_INTERVAL,
            _ if self.is_running => return false,
            _ if !target.is_peer && target.is_called => POLL_INTERVAL,
            _ if !target.is_peer => SLOW_POLL_INTERVAL,
            Some(delivered) if delivered != version => return true,
            Some(_) if is_connected && own.record().stage.id().is_some() => return false,
            _ if is_connected => SLOW_POLL_INTERVAL,
            _ => POLL_INTERVAL,
        };
        self.sent.elapsed() >= interval
    }
}

//! Connects the crate `founding` with the data directory, the peers and the node.

mod before_start;

pub use before_start::{check_log_is_not_missing, check_stored, of_running, prepare};

use anyhow::{Context, anyhow};
use config::Config;
use founding::{Founder, Quorum, Record, Relation, Stage, Status, View};
use futures::FutureExt;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::MemberId;
use node::{Handle, WeakHandle};
use peer::{Connector, founding_of, members_of};
use rafthttp::Peers;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;
use tracing::{error, info, warn};

/// Interval of the state machine's clock while this member is new.
const TICK: Duration = Duration::from_millis(50);
/// Interval of requests to a member that is not connected. Shorter than [`founding::LISTEN_TIME`].
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// Interval of requests to a connected member while the cluster lacks an ID. It can stay so beside etcd.
const CONNECTED_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The founding of a running member.
pub struct Foundings {
    data_dir: PathBuf,
    quorum: Quorum,
    campaigns_early: bool,
    initial: Record,
    stage: (watch::Sender<Stage>, watch::Receiver<Stage>),
    node: OnceLock<WeakHandle>,
    /// `None` until the log is replayed, and after a failure.
    state: Mutex<Option<State>>,
    /// Members whose calls were rejected since the last event.
    callers: std::sync::Mutex<BTreeSet<u64>>,
    changed: Notify,
    failure: watch::Sender<Option<String>>,
}

struct State {
    founder: Founder,
    saved: Record,
    began: Instant,
    /// Number of changes of the status. Peers get each of them.
    version: u64,
    /// Members that were logged as foreign.
    foreign: BTreeSet<u64>,
}

/// The last request to a member.
struct Poll {
    sent: Instant,
    /// Version of the status that the member has received.
    delivered: Option<u64>,
    is_running: bool,
}

impl Foundings {
    /// Restricts `peers` to the founding of a record that [`prepare`] has returned.
    pub fn attach(config: &Config, record: Record, peers: &Peers) -> Arc<Foundings> {
        let foundings = Arc::new(Foundings {
            data_dir: config.data_dir.clone(),
            quorum: config.replacement.map_or(Quorum::Majority, |_| Quorum::All),
            campaigns_early: config.election_tick_advance,
            stage: watch::channel(record.stage),
            initial: record,
            node: OnceLock::new(),
            state: Mutex::default(),
            callers: std::sync::Mutex::default(),
            changed: Notify::new(),
            failure: watch::Sender::new(None),
        });
        peers.attach_founding(foundings.clone());
        foundings
    }

    /// Exchanges statuses with the other members until the node stops.
    pub fn start(self: &Arc<Self>, node: &Handle, peers: Peers, connector: Arc<dyn Connector>) {
        let _ = self.node.set(node.weak());
        if let Some(id) = self.initial.stage.id() {
            node.set_founding(id.0);
        }
        let (this, node) = (self.clone(), node.clone());
        tokio::spawn(async move {
            tokio::select! {
                _ = node.stopped() => {}
                () = this.run(&node, &peers, &*connector) => {}
            }
        });
    }

    /// Completes when this member must stop.
    pub async fn failed(&self) -> anyhow::Error {
        let mut failure = self.failure.subscribe();
        // The sender lives as long as `self`.
        let reason = failure
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|it| it.clone());
        anyhow!(reason.unwrap_or_default())
    }

    async fn run(&self, node: &Handle, peers: &Peers, connector: &dyn Connector) {
        // During the replay, members that have started would seem not to have.
        if node
            .wait_applied(model::LogIndex(node.raft().committed()))
            .await
            .is_err()
        {
            return;
        }
        *self.state.lock().await = Some(State {
            founder: Founder::new(self.initial.clone(), view(node), self.quorum, rand::random()),
            saved: self.initial.clone(),
            began: Instant::now(),
            version: 0,
            foreign: BTreeSet::new(),
        });
        let mut polls = BTreeMap::<MemberId, Poll>::new();
        let mut requests = FuturesUnordered::new();
        while let Some((own, version)) = self.update(|state, now| state.founder.tick(now)).await {
            let cluster = node.cluster();
            polls.retain(|id, _| cluster.member(*id).is_some());
            for member in cluster.members().filter(|member| member.id != node.member_id()) {
                let is_connected = peers.connected_for(member.id).is_some();
                if polls
                    .get(&member.id)
                    .is_none_or(|poll| poll.is_due(&own, version, is_connected))
                {
                    let (sent, delivered, is_running) = (Instant::now(), None, true);
                    polls.insert(
                        member.id,
                        Poll {
                            sent,
                            delivered,
                            is_running,
                        },
                    );
                    let (id, urls, own) = (member.id, member.peer_urls.clone(), own.clone());
                    requests.push(async move { (id, version, ask(connector, id, &urls, &own).await) });
                }
            }
            let pause = if own.record.stage == Stage::New {
                TICK
            } else {
                POLL_INTERVAL
            };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.changed.notified() => {}
                Some((id, version, response)) = requests.next() => {
                    if let Some(poll) = polls.get_mut(&id) {
                        poll.is_running = false;
                        poll.delivered = response.is_ok().then_some(version);
                    }
                    if let Ok(Some(status)) = response {
                        self.update(|state, now| state.on_response(id, status, now)).await;
                    }
                }
            }
        }
    }

    /// Passes an event to the state machine, and makes its record durable. Returns the status and its version.
    async fn update(&self, event: impl FnOnce(&mut State, Duration)) -> Option<(Status, u64)> {
        let node = self.node.get()?.upgrade()?;
        let mut guard = self.state.lock().await;
        let state = guard.as_mut()?;
        let (before, was_held_back) = (state.founder.status().clone(), state.founder.is_held_back());
        state.founder.set_view(view(&node));
        let callers = self.callers.lock().map(|mut it| std::mem::take(&mut *it));
        for caller in callers.unwrap_or_default() {
            state.founder.on_call(caller);
        }
        event(state, state.began.elapsed());
        if let Err(error) = self.commit(state) {
            *guard = None;
            self.failure.send_replace(Some(format!("{error:#}")));
            return None;
        }
        let status = state.founder.status().clone();
        if status != before {
            state.version += 1;
            self.changed.notify_one();
        }
        if status.has_heard && state.founder.is_held_back() && !(was_held_back && before.has_heard) {
            warn!(reason = HELD_BACK, "not founding a new cluster");
        }
        if status.record.stage != before.record.stage {
            self.announce(&node, &status.record, before.record.stage);
        }
        Some((status, state.version))
    }

    /// Stores the record if it has changed. Fails if this member must stop.
    fn commit(&self, state: &mut State) -> anyhow::Result<()> {
        let record = state.founder.record();
        if let Some(voters) = state.founder.outvoted_by() {
            let urls = voters
                .iter()
                .filter_map(|id| record.voters.get(id)?.first().cloned());
            return Err(before_start::refusal(&self.data_dir, record, urls.collect()));
        }
        if *record != state.saved {
            // No await: a caller that disconnects must not cancel the step between the decision and its record.
            tokio::task::block_in_place(|| before_start::save(&self.data_dir, record))
                .context("cannot store the founding")?;
            state.saved = record.clone();
        }
        Ok(())
    }

    fn announce(&self, node: &Handle, record: &Record, before: Stage) {
        if let Some(id) = record.stage.id() {
            info!(founding = %id, "the cluster has a founding ID");
            node.set_founding(id.0);
        }
        self.stage.0.send_replace(record.stage);
        // The first election has failed while the members were waiting. One of them repeats it once all are connected.
        if before == Stage::New && self.campaigns_early && record.promised.directory == record.directory {
            let node = node.weak();
            tokio::spawn(async move {
                tokio::time::sleep(2 * TICK).await;
                if let Some(node) = node.upgrade().filter(|node| node.leader().is_none()) {
                    node.raft().campaign();
                }
            });
        }
    }
}

/// The reason why empty members wait, with the next step.
pub const HELD_BACK: &str = "a member with data of this cluster has called; mount the data directories again, or continue \
     from that member with --force-new-cluster; to begin without data, stop that member and restart this one";

impl State {
    fn on_response(&mut self, member: MemberId, status: Status, now: Duration) {
        let own = self.founder.status();
        if own.relation(&status) != Relation::Foreign {
            self.foreign.remove(&member.0);
        } else if self.foreign.insert(member.0) {
            error!(
                peer = %member, "local-founding" = %own.record.stage, "remote-founding" = %status.record.stage,
                "peer has the data of another founding of this cluster, or has lost its data; exchanging nothing with it"
            );
        }
        self.founder.on_response(member.0, status, now);
    }
}

impl Poll {
    fn is_due(&self, own: &Status, version: u64, is_connected: bool) -> bool {
        let interval = match self.delivered {
            _ if self.is_running => return false,
            Some(delivered) if delivered != version => return true,
            Some(_) if is_connected && own.record.stage.id().is_some() => return false,
            _ if is_connected => CONNECTED_POLL_INTERVAL,
            _ => POLL_INTERVAL,
        };
        self.sent.elapsed() >= interval
    }
}

#[peer::async_trait]
impl peer::Founding for Foundings {
    fn stage(&self) -> &watch::Receiver<Stage> {
        &self.stage.1
    }

    fn on_rejected_call(&self, member: MemberId) {
        /// More than a cluster has members.
        const CALLERS_MAX: usize = 64;
        if let Ok(mut callers) = self.callers.lock()
            && callers.len() < CALLERS_MAX
        {
            callers.insert(member.0);
        }
    }

    async fn exchange(&self, status: Option<Status>) -> Option<Status> {
        let updated = self.update(|state, now| {
            if let Some(status) = status {
                state.founder.on_status(status, now);
            }
        });
        updated.await.map(|(status, _)| status)
    }
}

fn view(node: &Handle) -> View {
    let cluster = node.cluster();
    View {
        members: cluster
            .members()
            .map(|it| (it.id.0, !it.client_urls.is_empty()))
            .collect(),
        voters: cluster
            .voters()
            .map(|it| (it.id.0, it.peer_urls.clone()))
            .collect(),
        revision: node.header().revision,
        is_ready: node.ready().now_or_never().is_some(),
    }
}

/// Exchanges statuses with a member at the first URL that responds.
async fn ask(
    connector: &dyn Connector,
    id: MemberId,
    urls: &[String],
    own: &Status,
) -> Result<Option<Status>, ()> {
    for url in urls {
        match founding_of(connector, url, Some(own)).await {
            Ok(None) if own.record.stage == Stage::New => {
                let running = members_of(connector, url).await.map_err(drop)?;
                let members = running
                    .members
                    .iter()
                    .map(|it| (it.id, !it.client_urls.is_empty()));
                return Ok(Some(Status::of_earlier_program(
                    (running.cluster.0, id.0),
                    members.collect(),
                )));
            }
            Ok(status) => return Ok(status),
            Err(_) => {}
        }
    }
    Err(())
}

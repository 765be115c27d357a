//! Lifecycle and state of one member.

use crate::child;
use crate::process::{Phase, Process};
use rpc_client::pb::etcdserverpb::StatusRequest;
use rpc_client::{Client, Options};
use rustix::process::Signal;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// Time in which a member must start to serve clients, or freeze.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for reading the state of a running member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval for polling the members' state.
pub(crate) const POLL: Duration = Duration::from_millis(20);

/// State of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum State {
    /// Leads the cluster.
    Leader,
    /// Follows a leader.
    Follower,
    /// Runs, but has no leader or does not respond.
    Leaderless,
    /// Keeps its connections, but does nothing.
    Frozen,
    /// Was stopped by a command.
    Stopped,
    /// Ended by itself, for this reason.
    Failed(String),
}

impl std::fmt::Display for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            State::Leader => f.write_str("leader"),
            State::Follower => f.write_str("follower"),
            State::Leaderless => f.write_str("running, without a leader"),
            State::Frozen => f.write_str("frozen"),
            State::Stopped => f.write_str("stopped"),
            State::Failed(reason) => write!(f, "ended: {reason}"),
        }
    }
}

/// A member, which may have a process.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) client_url: String,
    args: Vec<String>,
    client: Client,
    slot: Mutex<Slot>,
}

#[derive(Default)]
struct Slot {
    process: Option<Process>,
    /// The cluster has stopped. A new process would create its directory again.
    is_closed: bool,
}

impl Member {
    pub(crate) fn new(name: String, client_url: String, args: Vec<String>, client: Client) -> Member {
        Member {
            name,
            client_url,
            args,
            client,
            slot: Mutex::default(),
        }
    }

    /// Returns the client URL without its scheme.
    pub(crate) fn address(&self) -> &str {
        self.client_url.trim_start_matches("http://")
    }

    /// Kills the process if there is one, and starts another.
    pub(crate) fn start(&self) -> Result<(), String> {
        let mut slot = self.slot();
        if slot.is_closed {
            return Err("the cluster has stopped".to_owned());
        }
        slot.process = None;
        let process = Process::start(child::member(), &self.args);
        slot.process = Some(process.map_err(|error| format!("cannot start {}: {error}", self.name))?);
        Ok(())
    }

    /// Kills the process, and waits until it is gone.
    pub(crate) fn kill(&self) -> Result<(), String> {
        match self.phase() {
            Some(Phase::Running | Phase::Frozen) => self.slot().process = None,
            phase => return Err(self.refusal(phase)),
        }
        Ok(())
    }

    /// Kills the process for good.
    pub(crate) fn close(&self) {
        *self.slot() = Slot {
            process: None,
            is_closed: true,
        };
    }

    /// Stops all threads of the process, and waits until they have stopped.
    pub(crate) async fn freeze(&self) -> Result<(), String> {
        self.signal(Phase::Running, Signal::STOP)?;
        let frozen = async {
            while self.is_running() {
                sleep(Duration::from_millis(1)).await;
            }
        };
        _ = timeout(TIMEOUT, frozen).await;
        match self.phase() {
            Some(Phase::Frozen) => Ok(()),
            Some(Phase::Running) => Err(format!("{} still runs after {} s", self.name, TIMEOUT.as_secs())),
            phase => Err(self.refusal(phase)),
        }
    }

    /// Lets a frozen process continue.
    pub(crate) fn resume(&self) -> Result<(), String> {
        self.signal(Phase::Frozen, Signal::CONT)
    }

    fn signal(&self, expected: Phase, signal: Signal) -> Result<(), String> {
        let phase = self.phase();
        if phase != Some(expected) {
            return Err(self.refusal(phase));
        }
        let sent = self
            .slot()
            .process
            .iter()
            .try_for_each(|process| process.signal(signal));
        sent.map_err(|error| format!("cannot send a signal to {}: {error}", self.name))
    }

    /// Explains why a command does not fit the phase.
    fn refusal(&self, phase: Option<Phase>) -> String {
        let name = &self.name;
        match phase {
            None => format!("{name} is not running; restart it first"),
            Some(Phase::Running) => format!("{name} is not frozen"),
            Some(Phase::Frozen) => format!("{name} is frozen already"),
            Some(Phase::Ended(reason)) => format!("{name} has ended: {reason}"),
        }
    }

    /// Waits until the member has opened its port. It does that without a quorum, too.
    pub(crate) async fn listening(&self) -> Result<(), String> {
        self.wait_for(async {
            while TcpStream::connect(self.address()).await.is_err() {
                sleep(POLL).await;
            }
        })
        .await
    }

    /// Waits until the member responds. It accepts connections only after it has joined the cluster.
    pub(crate) async fn ready(&self) -> Result<(), String> {
        self.wait_for(async {
            loop {
                match self.client.status(StatusRequest {}).await {
                    Err(error) if error.is_unavailable() || matches!(error, rpc_client::Error::Timeout) => {}
                    // With authentication, a rejection is a response, too.
                    _ => return,
                }
                sleep(POLL).await;
            }
        })
        .await
    }

    async fn wait_for(&self, condition: impl Future<Output = ()>) -> Result<(), String> {
        let ended = async {
            loop {
                match self.phase() {
                    None => return "it was stopped".to_owned(),
                    Some(Phase::Ended(reason)) => return reason,
                    Some(Phase::Running | Phase::Frozen) => sleep(POLL).await,
                }
            }
        };
        tokio::select! {
            reason = ended => Err(format!("{} did not start: {reason}", self.name)),
            met = timeout(TIMEOUT, condition) => {
                met.map_err(|_| format!("{} is not ready after {} s", self.name, TIMEOUT.as_secs()))
            }
        }
    }

    pub(crate) async fn state(&self) -> State {
        match self.phase() {
            None => State::Stopped,
            Some(Phase::Frozen) => State::Frozen,
            Some(Phase::Ended(reason)) => State::Failed(reason),
            Some(Phase::Running) => {
                let role = timeout(STATUS_TIMEOUT, self.role()).await;
                role.ok().and_then(Result::ok).unwrap_or(State::Leaderless)
            }
        }
    }

    /// Reads the role from the metrics: with authentication enabled, the status requires a user.
    async fn role(&self) -> std::io::Result<State> {
        let text = rpc_client::metrics(&self.client_url, &Options::default()).await?;
        let is_set = |gauge: &str| text.lines().any(|line| line.strip_prefix(gauge) == Some(" 1"));
        Ok(if is_set("etcd_server_is_leader") {
            State::Leader
        } else if is_set("etcd_server_has_leader") {
            State::Follower
        } else {
            State::Leaderless
        })
    }

    /// Returns whether the member has a process that is not frozen.
    pub(crate) fn is_running(&self) -> bool {
        self.phase() == Some(Phase::Running)
    }

    /// Returns the phase of the process, or `None` if it was killed.
    pub(crate) fn phase(&self) -> Option<Phase> {
        self.slot().process.as_mut().map(Process::phase)
    }

    fn slot(&self) -> MutexGuard<'_, Slot> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

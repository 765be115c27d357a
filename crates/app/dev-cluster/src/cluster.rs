//! Lifecycle and state of the members.

use crate::Host;
use crate::addresses::{MEMBERS, Network, Ports};
use crate::directory::Directory;
use client::pb::etcdserverpb::StatusRequest;
use client::{Client, Options};
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

/// Time in which a member must start to serve clients.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Time in which a member must stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for reading the state of a running member.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval for polling the members' state.
const POLL: Duration = Duration::from_millis(20);

/// Flags that make members small and quick to elect a leader. Everything else has the server's defaults.
const FLAGS: &[&str] = &[
    "--heartbeat-interval=50",
    "--election-timeout=500",
    "--rpc-threads=1",
    "--storage-memory-bytes=16777216",
    "--initial-cluster-token=quorate-dev",
];

/// A cluster whose members run in this process.
pub struct Cluster {
    host: &'static dyn Host,
    members: Vec<Member>,
}

struct Member {
    name: String,
    client_url: String,
    flags: Vec<String>,
    client: Client,
    run: Mutex<Option<Run>>,
}

/// A member's thread.
struct Run {
    stop: oneshot::Sender<()>,
    /// Result of the member once it has ended.
    ended: Ended,
}

type Ended = watch::Receiver<Option<Result<(), String>>>;

/// State of a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum State {
    /// Leads the cluster.
    Leader,
    /// Follows a leader.
    Follower,
    /// Runs, but has no leader or does not respond.
    Leaderless,
    /// Was stopped by a command.
    Stopped,
    /// Ended by itself, for this reason.
    Failed(String),
}

impl Cluster {
    /// Prepares a cluster with its data in `directory`. Does not start it.
    pub async fn new(
        host: &'static dyn Host,
        directory: &Directory,
        ports: &Ports,
        network: Network,
    ) -> Result<Cluster, String> {
        let names = (1..=MEMBERS).map(|number| format!("m{number}={}", network.peer_url(number)));
        let initial = names.collect::<Vec<_>>().join(",");
        let mut members = Vec::new();
        for number in 1..=MEMBERS {
            let name = format!("m{number}");
            let client_url = ports.client_url(number);
            let peer_url = network.peer_url(number);
            let mut flags: Vec<String> = FLAGS.iter().map(|flag| (*flag).to_owned()).collect();
            flags.extend([
                format!("--name={name}"),
                format!("--data-dir={}", directory.path().join(&name).display()),
                format!("--listen-client-urls={client_url}"),
                format!("--advertise-client-urls={client_url}"),
                format!("--listen-peer-urls={peer_url}"),
                format!("--initial-advertise-peer-urls={peer_url}"),
                format!("--initial-cluster={initial}"),
                // Data that is deleted at the end does not need to survive a crash.
                format!("--unsafe-no-fsync={}", !directory.is_kept()),
            ]);
            members.push(Member {
                name,
                client: connect(vec![client_url.clone()]).await?,
                client_url,
                flags,
                run: Mutex::default(),
            });
        }
        Ok(Cluster { host, members })
    }

    /// Starts all members, and waits until they serve clients.
    pub async fn start(&self) -> Result<(), String> {
        for member in &self.members {
            member.launch(self.host)?;
        }
        for member in &self.members {
            member.ready().await?;
        }
        Ok(())
    }

    /// Stops a member without a transfer of leadership, as a crash would. Returns `false` if it does not run.
    pub async fn kill(&self, number: usize) -> Result<bool, String> {
        let member = &self.members[number - 1];
        let Some(run) = member.take_run() else {
            return Ok(false);
        };
        let was_running = run.ended.borrow().is_none();
        run.stop()
            .await
            .map_err(|error| format!("{}: {error}", member.name))?;
        Ok(was_running)
    }

    /// Starts a stopped member, and waits until it serves clients.
    pub async fn restart(&self, number: usize) -> Result<(), String> {
        let member = &self.members[number - 1];
        member.launch(self.host)?;
        if self.running() * 2 <= self.members.len() {
            // It cannot become ready without a quorum.
            return Ok(());
        }
        member.ready().await
    }

    /// Stops all members concurrently.
    pub async fn stop(&self) {
        let runs: Vec<Run> = self.members.iter().filter_map(Member::take_run).collect();
        // Errors do not matter: the data is deleted next, or the log is replayed.
        futures::future::join_all(runs.into_iter().map(Run::stop)).await;
    }

    /// Returns the number of running members.
    pub fn running(&self) -> usize {
        self.members.iter().filter(|member| member.is_running()).count()
    }

    /// Returns the names of the members, in the order of their numbers from 1 on.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.members.iter().map(|member| member.name.as_str())
    }

    /// Returns the names of the members that run, or of those that do not.
    pub fn names_of(&self, running: bool) -> Vec<String> {
        let found = self
            .members
            .iter()
            .filter(|member| member.is_running() == running);
        found.map(|member| member.name.clone()).collect()
    }

    /// Returns the addresses at which clients reach the members, separated by commas.
    pub fn endpoints(&self) -> String {
        let addresses = self
            .members
            .iter()
            .map(|member| member.client_url.trim_start_matches("http://"));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Returns the client URL of a running member, or of the first if none is running.
    pub fn endpoint(&self) -> &str {
        let running = self.members.iter().find(|member| member.is_running());
        &running.unwrap_or(&self.members[0]).client_url
    }

    /// Returns a client for all members.
    pub async fn client(&self) -> Result<Client, String> {
        connect(
            self.members
                .iter()
                .map(|member| member.client_url.clone())
                .collect(),
        )
        .await
    }

    /// Returns state and endpoint of every member.
    pub async fn states(&self) -> Vec<(State, &str)> {
        let states = self
            .members
            .iter()
            .map(|member| async move { (member.state().await, &*member.client_url) });
        futures::future::join_all(states).await
    }

    /// Waits until a member leads, and returns its name. Returns `None` after the timeout.
    pub async fn leader(&self, timeout: Duration) -> Option<&str> {
        let deadline = Instant::now() + timeout;
        loop {
            let states = self.states().await;
            let leader = states.iter().position(|(state, _)| *state == State::Leader);
            if let Some(number) = leader {
                return Some(&self.members[number].name);
            }
            if Instant::now() >= deadline {
                return None;
            }
            sleep(POLL).await;
        }
    }
}

impl Member {
    fn launch(&self, host: &'static dyn Host) -> Result<(), String> {
        let mut run = self.run.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        if run.as_ref().is_some_and(Run::is_running) {
            return Err(format!("{} is running already", self.name));
        }
        let (stop, stopped) = oneshot::channel();
        let (end, ended) = watch::channel(None);
        let flags = self.flags.clone();
        std::thread::Builder::new()
            .name(self.name.clone())
            .spawn(move || end.send_replace(Some(host.run_member(flags, stopped))))
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        *run = Some(Run { stop, ended });
        Ok(())
    }

    /// Waits until the member responds. It accepts connections only after it has joined the cluster.
    async fn ready(&self) -> Result<(), String> {
        let ended = self.ended().ok_or_else(|| format!("{} was stopped", self.name))?;
        let response = async {
            loop {
                match self.client.status(StatusRequest {}).await {
                    Err(error) if error.is_unavailable() || matches!(error, client::Error::Timeout) => {}
                    // With authentication, a rejection is a response, too.
                    _ => return,
                }
                sleep(POLL).await;
            }
        };
        tokio::select! {
            result = end(ended) => {
                let reason = result.err().unwrap_or_else(|| "it ended".to_owned());
                Err(format!("{} did not start: {reason}", self.name))
            }
            responded = timeout(START_TIMEOUT, response) => {
                responded.map_err(|_| format!("{} is not ready after {} s", self.name, START_TIMEOUT.as_secs()))
            }
        }
    }

    async fn state(&self) -> State {
        match self.ended().map(|ended| ended.borrow().clone()) {
            None => return State::Stopped,
            Some(Some(Ok(()))) => return State::Failed("removed from the cluster".to_owned()),
            Some(Some(Err(reason))) => return State::Failed(reason),
            Some(None) => {}
        }
        let role = timeout(STATUS_TIMEOUT, self.role()).await;
        role.ok().and_then(Result::ok).unwrap_or(State::Leaderless)
    }

    /// Reads the role from the metrics: with authentication enabled, the status requires a user.
    async fn role(&self) -> std::io::Result<State> {
        let text = client::metrics(&self.client_url, &Options::default()).await?;
        let is_set = |gauge: &str| text.lines().any(|line| line.strip_prefix(gauge) == Some(" 1"));
        Ok(if is_set("etcd_server_is_leader") {
            State::Leader
        } else if is_set("etcd_server_has_leader") {
            State::Follower
        } else {
            State::Leaderless
        })
    }

    fn is_running(&self) -> bool {
        self.ended().is_some_and(|ended| ended.borrow().is_none())
    }

    fn ended(&self) -> Option<Ended> {
        let run = self.run.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        run.as_ref().map(|run| run.ended.clone())
    }

    fn take_run(&self) -> Option<Run> {
        self.run
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
            .take()
    }
}

impl Run {
    fn is_running(&self) -> bool {
        self.ended.borrow().is_none()
    }

    async fn stop(self) -> Result<(), String> {
        // Fails if the member has ended already.
        _ = self.stop.send(());
        match timeout(STOP_TIMEOUT, end(self.ended)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(format!("it has not stopped after {} s", STOP_TIMEOUT.as_secs())),
        }
    }
}

/// Waits until a member's thread ends. Returns the result of the member.
async fn end(mut ended: Ended) -> Result<(), String> {
    match ended.wait_for(Option::is_some).await {
        Ok(result) => result.clone().unwrap_or(Ok(())),
        // The sender is dropped without a value only if the thread panics.
        Err(_) => Err("its thread panicked".to_owned()),
    }
}

async fn connect(endpoints: Vec<String>) -> Result<Client, String> {
    let options = Options {
        endpoints,
        ..Options::default()
    };
    Client::connect(options).await.map_err(|error| error.to_string())
}

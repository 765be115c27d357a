//! The members together.

use crate::addresses::{MEMBERS, Network, Ports};
use crate::directory::Directory;
use crate::member::{Member, POLL, State};
use crate::process;
use rpc_client::{Client, Options};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Flags that make members small and quick to elect a leader. Everything else has the server's defaults.
const FLAGS: &[&str] = &[
    "--heartbeat-interval=50",
    "--election-timeout=500",
    "--rpc-threads=1",
    "--storage-memory-bytes=16777216",
    "--initial-cluster-token=quorate-dev",
];

/// A cluster whose members are children of this process.
pub(crate) struct Cluster {
    members: Vec<Member>,
}

impl Cluster {
    /// Prepares a cluster with its data in `directory`. Does not start it.
    pub(crate) async fn new(
        directory: &Directory,
        ports: &Ports,
        network: Network,
        verbose: bool,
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
                // Data that is deleted at the end does not need to survive a crash of the machine.
                format!("--unsafe-no-fsync={}", !directory.is_kept()),
            ]);
            let client = connect(vec![client_url.clone()]).await?;
            let args = process::arguments(&directory.log(), verbose, flags);
            members.push(Member::new(name, client_url, args, client));
        }
        Ok(Cluster { members })
    }

    /// Starts all members, and waits until they serve clients.
    pub(crate) async fn start(&self) -> Result<(), String> {
        self.members.iter().try_for_each(Member::start)?;
        futures::future::try_join_all(self.members.iter().map(Member::ready)).await?;
        Ok(())
    }

    /// Kills all members. Their data is deleted next, or their logs are replayed.
    pub(crate) fn stop(&self) {
        self.members.iter().for_each(Member::close);
    }

    /// Returns the members, in the order of their numbers from 1 on.
    pub(crate) fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the members that run, and are not frozen.
    pub(crate) fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_running())
    }

    /// Returns the addresses at which clients reach the members, separated by commas.
    pub(crate) fn endpoints(&self) -> String {
        let addresses: Vec<_> = self.members.iter().map(Member::address).collect();
        addresses.join(",")
    }

    /// Returns the client URL of a running member, or of the first if none is running.
    pub(crate) fn endpoint(&self) -> &str {
        &self.running().next().unwrap_or(&self.members[0]).client_url
    }

    /// Returns a client for all members.
    pub(crate) async fn client(&self) -> Result<Client, String> {
        let urls = self.members.iter().map(|member| member.client_url.clone());
        connect(urls.collect()).await
    }

    /// Returns the state of every member.
    pub(crate) async fn states(&self) -> Vec<State> {
        futures::future::join_all(self.members.iter().map(Member::state)).await
    }

    /// Waits until exactly one member leads, and returns it. A leader that was frozen takes a moment to notice its
    /// successor. Returns `None` after the timeout.
    pub(crate) async fn leader(&self, timeout: Duration) -> Option<&Member> {
        let deadline = Instant::now() + timeout;
        loop {
            let states = self.members.iter().zip(self.states().await);
            let leaders: Vec<_> = states.filter(|(_, state)| *state == State::Leader).collect();
            if let [(leader, _)] = leaders[..] {
                return Some(leader);
            }
            if Instant::now() >= deadline {
                return None;
            }
            sleep(POLL).await;
        }
    }
}

async fn connect(endpoints: Vec<String>) -> Result<Client, String> {
    let options = Options {
        endpoints,
        ..Options::default()
    };
    Client::connect(options).await.map_err(|error| error.to_string())
}

//! Clusters of several members.

use crate::{Authority, Member, eventually};
use anyhow::{Context, ensure};
use etcd_client::{Client, ConnectOptions, GetOptions, StatusResponse};
use std::collections::BTreeSet;
use std::time::Duration;
use tempfile::TempDir;

/// Timeout of every wait in a test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Members of one cluster, running or stopped. On drop, all processes are killed and all files deleted.
pub struct Cluster {
    /// Members, in the order in which they were added.
    pub members: Vec<Member>,
    extra: Vec<String>,
    root: TempDir,
}

/// Options of a cluster.
#[derive(Clone, Default)]
pub struct Setup {
    /// Flags for every member.
    pub flags: Vec<String>,
    /// Flags of single members.
    pub own_flags: Vec<(usize, String)>,
    /// Whether URLs for clients, and for peers, use https.
    pub secure: [bool; 2],
}

impl Setup {
    /// Adds a flag for every member.
    pub fn flag(mut self, flag: &str) -> Setup {
        self.flags.push(flag.to_owned());
        self
    }

    /// Adds a flag for one member.
    pub fn own_flag(mut self, member: usize, flag: &str) -> Setup {
        self.own_flags.push((member, flag.to_owned()));
        self
    }

    /// Enables TLS for clients and between members. The caller adds the flags with the certificates.
    pub fn secure(mut self, clients: bool, peers: bool) -> Setup {
        self.secure = [clients, peers];
        self
    }

    /// Enables mutual TLS between members, with one certificate for all.
    pub fn peer_tls(self, authority: &Authority) -> Setup {
        let identity = authority.issue("member", 1);
        self.secure(false, true)
            .flag("--peer-client-cert-auth")
            .flag(&format!("--peer-trusted-ca-file={}", authority.file()))
            .flag(&format!("--peer-cert-file={}", identity.certificate))
            .flag(&format!("--peer-key-file={}", identity.key))
    }

    /// Starts `size` members and waits until all of them are ready.
    pub async fn start(self, size: usize) -> Cluster {
        let cluster = self.launch(size);
        cluster.wait_ready().await;
        cluster
    }

    /// Starts `size` members without waiting.
    pub fn launch(self, size: usize) -> Cluster {
        let mut cluster = self.prepare(size);
        cluster.start_all();
        cluster
    }

    /// Prepares the members without starting them, so that tests can change their data or flags.
    pub fn prepare(self, size: usize) -> Cluster {
        let root = TempDir::with_prefix("quorate-").expect("a directory for the cluster");
        let mut members: Vec<Member> = (0..size)
            .map(|i| {
                let mut member = Member::new(&format!("m{i}"), root.path());
                member.schemes = self.secure.map(|secure| if secure { "https" } else { "http" });
                member
            })
            .collect();
        for (i, member) in members.iter_mut().enumerate() {
            let own = self.own_flags.iter().filter(|(owner, _)| *owner == i);
            let own = own.map(|(_, flag)| flag.clone());
            member.flags = self.flags.iter().cloned().chain(own).collect();
        }
        let mut cluster = Cluster {
            members,
            extra: self.flags,
            root,
        };
        cluster.set_initial_cluster();
        cluster
    }
}

fn initial_cluster(members: &[Member]) -> String {
    members
        .iter()
        .map(|member| format!("{}={}", member.name, member.peer_url()))
        .collect::<Vec<_>>()
        .join(",")
}

impl Cluster {
    /// Starts a cluster with default options.
    pub async fn start(size: usize) -> Cluster {
        Setup::default().start(size).await
    }

    /// Sets the flags that list the initial members.
    fn set_initial_cluster(&mut self) {
        let initial = self.initial_cluster();
        for member in &mut self.members {
            let flags = member.flags.clone();
            member.set_args(&initial, "new", &flags);
        }
    }

    /// Sets the addresses of members that were never started, and command prefixes to start them with.
    pub(crate) fn set_hosts(&mut self, hosts: impl Iterator<Item = (String, Vec<String>)>) {
        for (member, (host, prefix)) in self.members.iter_mut().zip(hosts) {
            member.host = host;
            let prefix: Vec<&str> = prefix.iter().map(String::as_str).collect();
            member.set_prefix(&prefix);
        }
        self.set_initial_cluster();
    }

    /// Makes members that were never started advertise these ports to their peers, one for each. A proxy must listen on
    /// each port and forward to the member.
    pub fn route_peers_through(&mut self, ports: &[u16]) {
        let routes = self.members.iter().zip(ports);
        let urls = routes.map(|(member, port)| format!("{}://{}:{port}", member.schemes[1], member.host));
        let urls: Vec<String> = urls.collect();
        let initial: Vec<String> = self
            .members
            .iter()
            .zip(&urls)
            .map(|(member, url)| format!("{}={url}", member.name))
            .collect();
        for (member, url) in self.members.iter_mut().zip(&urls) {
            let name = "initial-advertise-peer-urls";
            member.replace_flag(name, &[format!("--{name}={url}")]);
            member.replace_flag(
                "initial-cluster",
                &[format!("--initial-cluster={}", initial.join(","))],
            );
        }
    }

    /// Starts every member without waiting.
    pub fn start_all(&mut self) {
        self.members.iter_mut().for_each(Member::start);
    }

    /// Returns a directory that is deleted with the cluster.
    pub fn dir(&self) -> &std::path::Path {
        self.root.path()
    }

    /// Returns the value of `--initial-cluster`: `name=url,…` of all members.
    pub fn initial_cluster(&self) -> String {
        initial_cluster(&self.members)
    }

    /// Returns the client URLs of all members.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(Member::endpoint).collect()
    }

    /// Returns a client of all members.
    pub async fn client(&self) -> Client {
        connect(&self.endpoints()).await
    }

    /// Returns a client of one member.
    pub async fn client_of(&self, member: usize) -> Client {
        connect(&[self.members[member].endpoint()]).await
    }

    /// Waits until every running member serves a linearizable read.
    pub async fn wait_ready(&self) {
        for member in &self.members {
            wait_serving(member).await;
        }
    }

    /// Waits until one member serves a linearizable read.
    pub async fn wait_serving(&self, member: usize) {
        wait_serving(&self.members[member]).await;
    }

    /// Returns the status of one member.
    pub async fn status(&self, member: usize) -> anyhow::Result<StatusResponse> {
        let mut client = connect(&[self.members[member].endpoint()]).await;
        Ok(tokio::time::timeout(Duration::from_secs(3), client.status()).await??)
    }

    /// Waits until all running members agree on a leader. Returns its index.
    pub async fn leader(&mut self) -> usize {
        let running: Vec<usize> = (0..self.members.len())
            .filter(|i| self.members[*i].is_running())
            .collect();
        let cluster = &*self;
        eventually(TIMEOUT, || async {
            let mut leaders = BTreeSet::new();
            let mut found = None;
            for &i in &running {
                let status = cluster.status(i).await?;
                leaders.insert(status.leader());
                let id = status.header().context("a header")?.member_id();
                if id == status.leader() {
                    found = Some(i);
                }
            }
            ensure!(
                leaders.len() == 1,
                "members report different leaders: {leaders:?}"
            );
            found.context("the leader is not among the running members")
        })
        .await
    }

    /// Returns a name that no member had, not even a removed one.
    fn unused_name(&self) -> String {
        let mut names = (self.members.len()..).map(|number| format!("m{number}"));
        let unused = names.find(|name| !self.root.path().join(name).exists());
        unused.unwrap_or_default()
    }

    /// Adds a member with a given `--initial-cluster`, without starting it or changing the cluster's membership.
    /// Returns its index.
    pub fn prepare_member(&mut self, initial_cluster: impl FnOnce(&Member) -> String) -> usize {
        let mut member = Member::new(&self.unused_name(), self.root.path());
        member.schemes = self.members[0].schemes;
        let initial = initial_cluster(&member);
        member.set_args(&initial, "existing", &self.extra);
        self.members.push(member);
        self.members.len() - 1
    }

    /// Prepares a member that adds itself as a replica of the first members. Returns its index.
    pub fn prepare_replica(&mut self) -> usize {
        let seeds = initial_cluster(&self.members[..self.members.len().min(3)]);
        let replica = self.prepare_member(|_| seeds);
        self.members[replica].replace_flag("initial-cluster-state", &["--replica=true".to_owned()]);
        replica
    }

    /// Starts such a member, and waits until it serves. Returns its index.
    pub async fn start_replica(&mut self) -> usize {
        let replica = self.prepare_replica();
        self.members[replica].start();
        self.members[replica]
            .wait_for_log("ready to serve client requests")
            .await;
        replica
    }

    /// Adds a member to the cluster without starting it. Returns its index.
    pub async fn add_member(&mut self, learner: bool) -> usize {
        let name = self.unused_name();
        let mut member = Member::new(&name, self.root.path());
        member.schemes = self.members[0].schemes;
        let url = member.peer_url();
        let mut client = self.client().await;
        let options = etcd_client::MemberAddOptions::new();
        let options = if learner {
            options.with_is_learner()
        } else {
            options
        };
        let added = member_change(&mut client, async |client| {
            client.member_add([url.clone()], Some(options.clone())).await
        })
        .await;
        let known: Vec<String> = added
            .member_list()
            .iter()
            .map(|known| {
                let url = known.peer_urls().first().cloned().unwrap_or_default();
                let owner = self.members.iter().find(|member| member.peer_url() == url);
                format!(
                    "{}={url}",
                    owner.map_or(name.as_str(), |member| member.name.as_str())
                )
            })
            .collect();
        member.set_args(&known.join(","), "existing", &self.extra);
        self.members.push(member);
        self.members.len() - 1
    }

    /// Removes a member from the cluster and kills its process.
    pub async fn remove_member(&mut self, member: usize) {
        let id = self.member_id(member).await;
        let others: Vec<String> = self
            .endpoints()
            .into_iter()
            .enumerate()
            .filter(|(i, _)| *i != member)
            .map(|(_, url)| url)
            .collect();
        let mut client = connect(&others).await;
        member_change(&mut client, async |client| client.member_remove(id).await).await;
        let mut removed = self.members.remove(member);
        removed.kill();
    }

    /// Promotes a learner as soon as it has caught up.
    pub async fn promote(&mut self, member: usize) {
        let id = self.member_id(member).await;
        let mut client = self.client().await;
        member_change(&mut client, async |client| client.member_promote(id).await).await;
    }

    /// Returns the ID of a running member.
    pub async fn member_id(&self, member: usize) -> u64 {
        eventually(TIMEOUT, || async {
            let status = self.status(member).await?;
            Ok(status.header().context("a header")?.member_id())
        })
        .await
    }

    /// Checks that all members have the same hash of all keys at the same revision. Returns the revision.
    pub async fn assert_same_hash(&self) -> i64 {
        let mut client = self.client().await;
        let revision = eventually(TIMEOUT, async || {
            let mut client = client.clone();
            let options = GetOptions::new().with_limit(1);
            let response = client.get("0", Some(options)).await?;
            Ok(response.header().context("a header")?.revision())
        })
        .await;
        let mut hashes = Vec::new();
        for member in &self.members {
            let endpoint = member.endpoint();
            let hash = eventually(TIMEOUT, || async {
                let mut client = connect(std::slice::from_ref(&endpoint)).await;
                let response = client.hash_kv(revision).await?;
                Ok((response.hash(), response.compact_version()))
            })
            .await;
            hashes.push(hash);
        }
        // Physical compaction can happen at different times, but does not change the hash.
        assert!(
            hashes.windows(2).all(|pair| pair[0] == pair[1]),
            "members have different hashes at revision {revision}: {hashes:x?}"
        );
        let _ = &mut client;
        revision
    }
}

/// Retries a membership change. The server rejects it until all members have been connected for five seconds.
async fn member_change<T>(
    client: &mut Client,
    change: impl AsyncFn(&mut Client) -> Result<T, etcd_client::Error>,
) -> T {
    eventually(TIMEOUT, async || Ok(change(&mut client.clone()).await?)).await
}

async fn wait_serving(member: &Member) {
    let endpoint = member.endpoint();
    eventually(TIMEOUT, || async {
        let mut client = connect(std::slice::from_ref(&endpoint)).await;
        tokio::time::timeout(Duration::from_secs(3), client.get("0", None)).await??;
        Ok(())
    })
    .await;
}

/// Returns a client. The endpoints need not be reachable yet.
pub async fn connect(endpoints: &[String]) -> Client {
    let options = ConnectOptions::new()
        .with_connect_timeout(Duration::from_secs(1))
        .with_keep_alive(Duration::from_secs(1), Duration::from_secs(2))
        .with_timeout(Duration::from_secs(8));
    Client::connect(endpoints, Some(options))
        .await
        .expect("connections are made lazily")
}

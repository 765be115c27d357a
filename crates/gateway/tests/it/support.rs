//! Starts a gateway with its node for a test.

use api::etcdserverpb::auth_client::AuthClient;
use api::etcdserverpb::cluster_client::ClusterClient;
use api::etcdserverpb::kv_client::KvClient;
use api::etcdserverpb::lease_client::LeaseClient;
use api::etcdserverpb::maintenance_client::MaintenanceClient;
use api::etcdserverpb::watch_client::WatchClient;
use api::quorate::console::v1::console_client::ConsoleClient;
use api::v3electionpb::election_client::ElectionClient;
use api::v3lockpb::lock_client::LockClient;
use bytes::Bytes;
use gateway::{Accept, AllowedProtocols, Listener, Options};
use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::KeyValue;
use model::{ClusterId, LeaseId, MemberId};
use node::{Bootstrap, BoxFuture, Handle, Peers};
use prost::Message;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

pub(crate) const MEMBER: u64 = 0x8e9e05c52164694d;
pub(crate) const CLUSTER: u64 = 0xcdf818194e3a8c32;

/// A single-member node and its gateway.
pub(crate) struct Server {
    pub address: SocketAddr,
    pub node: Handle,
    pub shutdown: Option<oneshot::Sender<()>>,
    pub serving: JoinHandle<Result<(), gateway::Error>>,
    _data: TempDir,
}

impl Server {
    pub(crate) async fn start() -> Server {
        Server::with(Options::default()).await
    }

    pub(crate) async fn with(options: Options) -> Server {
        Server::with_node(options, |_, _| {}).await
    }

    /// Starts a server after `change` has changed the options and resources of its node.
    pub(crate) async fn with_node(
        options: Options,
        change: impl FnOnce(&mut node::Options, &mut node::Resources),
    ) -> Server {
        Server::listening(options, change, |socket| {
            Listener::plain(socket, AllowedProtocols::All)
        })
        .await
    }

    /// Starts a server that accepts connections with and without a handshake.
    pub(crate) async fn secured(options: Options) -> Server {
        Server::listening(
            options,
            |_, _| {},
            |socket| Listener::either(socket, AllowedProtocols::All, Arc::new(crate::secure::FakeTls)),
        )
        .await
    }

    pub(crate) async fn listening(
        options: Options,
        change: impl FnOnce(&mut node::Options, &mut node::Resources),
        listener: impl FnOnce(Accept) -> Listener,
    ) -> Server {
        let data = tempfile::tempdir().unwrap();
        let registry = prometheus::Registry::new();
        let mut resources = resources(&data, registry.clone());
        resources.tracer.clone_from(&options.resources.tracer);
        let mut node_options = node::Options::for_tests();
        change(&mut node_options, &mut resources);
        let node = Handle::start(node_options, resources).unwrap();
        within(node.ready()).await;
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let (shutdown, wait) = oneshot::channel();
        let listeners = vec![listener(Accept::Tcp(socket))];
        let serving = tokio::spawn(gateway::serve(
            options,
            listeners,
            node.clone(),
            registry,
            async {
                let _ = wait.await;
            },
        ));
        Server {
            address,
            node,
            shutdown: Some(shutdown),
            serving,
            _data: data,
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(crate) async fn channel(&self) -> Channel {
        Endpoint::from_shared(self.url())
            .unwrap()
            .connect()
            .await
            .unwrap()
    }

    /// Returns a channel of a client that a member may send to other members.
    pub(crate) async fn movable_channel(&self) -> Channel {
        let endpoint = Endpoint::from_shared(self.url()).unwrap();
        endpoint
            .user_agent("quorate-client/failover")
            .unwrap()
            .connect()
            .await
            .unwrap()
    }

    pub(crate) async fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel().await)
    }

    pub(crate) async fn watch(&self) -> WatchClient<Channel> {
        WatchClient::new(self.channel().await)
    }

    pub(crate) async fn lease(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel().await)
    }

    pub(crate) async fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel().await)
    }

    pub(crate) async fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel().await)
    }

    pub(crate) async fn auth(&self) -> AuthClient<Channel> {
        AuthClient::new(self.channel().await)
    }

    pub(crate) async fn lock(&self) -> LockClient<Channel> {
        LockClient::new(self.channel().await)
    }

    pub(crate) async fn election(&self) -> ElectionClient<Channel> {
        ElectionClient::new(self.channel().await)
    }

    pub(crate) async fn console(&self) -> ConsoleClient<Channel> {
        ConsoleClient::new(self.channel().await)
    }

    pub(crate) async fn etcd(&self) -> etcd_client::Client {
        etcd_client::Client::connect([self.url()], None).await.unwrap()
    }

    /// Stops the gateway, then the node.
    pub(crate) async fn stop(mut self) {
        let _ = self.shutdown.take().unwrap().send(());
        within(&mut self.serving).await.unwrap().unwrap();
        within(self.node.stop()).await;
    }
}

fn resources(data: &TempDir, registry: prometheus::Registry) -> node::Resources {
    let bootstrap = Bootstrap::New {
        member: MemberId(MEMBER),
        cluster: ClusterId(CLUSTER),
        members: vec![pb::Member {
            id: MEMBER,
            name: "one".into(),
            peer_urls: vec!["http://127.0.0.1:2380".into()],
            ..Default::default()
        }],
    };
    node::Resources {
        registry,
        ..node::Resources::for_tests(data.path().to_owned(), bootstrap, Arc::new(NoPeers::default()))
    }
}

/// Peers and transport of a cluster with a single member.
#[derive(Default)]
pub(crate) struct NoPeers {
    /// Whether a leader that a test makes up counts as one that can be called.
    pub can_call: bool,
}

impl Peers for NoPeers {
    fn renew_leases(&self, _: MemberId, _: &[LeaseId]) -> BoxFuture<node::Result<Vec<i64>>> {
        Box::pin(async { Err(model::Rejection::NoLeader.into()) })
    }

    fn time_to_live(
        &self,
        _: MemberId,
        _: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<node::Result<pb::LeaseTimeToLiveResponse>> {
        Box::pin(async { Err(model::Rejection::NoLeader.into()) })
    }

    fn promote(
        &self,
        _: MemberId,
        _: MemberId,
        _: Option<String>,
    ) -> BoxFuture<node::Result<Vec<pb::Member>>> {
        Box::pin(async { Err(model::Rejection::NoLeader.into()) })
    }

    fn version(&self, _: MemberId) -> BoxFuture<Option<String>> {
        Box::pin(async { None })
    }

    fn connected_for(&self, _: MemberId) -> Option<Duration> {
        None
    }

    fn can_call(&self, _: MemberId) -> bool {
        self.can_call
    }

    /// A new voter calls once and is never heard of again, so tests can lose the quorum by adding one.
    fn has_contact(&self, _: MemberId) -> bool {
        true
    }

    fn members_changed(&self, _: &[pb::Member]) {}
}

impl raft_engine::Transport for NoPeers {
    fn send(&self, _: u64, _: Vec<Bytes>) {}

    fn send_snapshot(&self, _: u64, _: Bytes, _: raft_engine::Checkpoint) {}
}

/// Fails if the future takes longer than 20 s. Nothing in these tests takes that long.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(20), future)
        .await
        .expect("timed out")
}

/// Returns the code and message of a failed call.
#[track_caller]
pub(crate) fn rejection<T: std::fmt::Debug>(result: Result<T, Status>) -> (Code, String) {
    let status = result.expect_err("the call should have failed");
    (status.code(), status.message().to_owned())
}

pub(crate) fn put(key: &'static str, value: &'static str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.into(),
        value: value.into(),
        ..Default::default()
    }
}

pub(crate) fn get(key: &'static str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.into(),
        ..Default::default()
    }
}

/// Returns a request for all keys in `from..to`.
pub(crate) fn range(from: &'static str, to: &'static str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: from.into(),
        range_end: to.into(),
        ..Default::default()
    }
}

pub(crate) fn kv(encoded: &Bytes) -> KeyValue {
    KeyValue::decode(encoded.clone()).unwrap()
}

/// Returns `key=value` for each pair.
pub(crate) fn pairs(kvs: &[Bytes]) -> Vec<String> {
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    kvs.iter()
        .map(|encoded| {
            let kv = kv(encoded);
            format!("{}={}", text(&kv.key), text(&kv.value))
        })
        .collect()
}

/// Enables authentication with the users root and ada; ada can read and write `a/`.
pub(crate) async fn enable_auth(server: &Server) {
    let mut client = server.etcd().await;
    client.role_add("writer").await.unwrap();
    let permission = etcd_client::Permission::new(etcd_client::PermissionType::Readwrite, "a/").with_prefix();
    client.role_grant_permission("writer", permission).await.unwrap();
    for (user, role) in [("root", "root"), ("ada", "writer")] {
        client.user_add(user, format!("{user}'s"), None).await.unwrap();
        client.user_grant_role(user, role).await.unwrap();
    }
    client.auth_enable().await.unwrap();
}

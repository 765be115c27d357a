//! Members with a fake raft, and connections that tests can cut.

use api::quorate::peer::RaftBatch;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use model::{ClusterId, MemberId};
use node::WeakHandle;
use peer::{
    BoxIo, Connector, Identity, Inbox, IncomingConnection, LocalMember, Options, Peers, Plain, accept_tcp,
};
use raft_engine::StepError;
use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::watch;
use url::Url;

pub(crate) const CLUSTER: ClusterId = ClusterId(0xc1);

/// Timeout for every wait; longer than any of them takes, even on a slow machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a raft message (type, to, from) with a body that is not part of raft's format; enough for a transport.
pub(crate) fn message(from: MemberId, body: &str) -> Bytes {
    let mut bytes = vec![0x08, 0x03, 0x10, 0x01, 0x18, from.0 as u8];
    bytes.extend_from_slice(&[0x62, body.len() as u8]);
    bytes.extend_from_slice(body.as_bytes());
    bytes.into()
}

/// Computes a checksum independently of the product code, as the protocol description defines it.
pub(crate) fn checksum<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u32 {
    let framed = parts.into_iter();
    let framed = framed.flat_map(|part| [&(part.len() as u64).to_le_bytes(), part].concat());
    crc32c::crc32c(&framed.collect::<Vec<u8>>())
}

/// Returns a batch with a correct checksum.
pub(crate) fn batch(messages: Vec<Bytes>) -> RaftBatch {
    RaftBatch {
        crc: checksum(messages.iter().map(|message| &message[..])),
        messages,
    }
}

pub(crate) fn body(message: &Bytes) -> String {
    String::from_utf8_lossy(&message[8..]).into_owned()
}

/// Everything passed to raft so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Received {
    pub messages: Vec<Bytes>,
    pub batches: usize,
    pub snapshots: Vec<(Bytes, PathBuf)>,
    pub unreachable: Vec<MemberId>,
    pub down: Vec<MemberId>,
    pub reports: Vec<(MemberId, bool)>,
}

#[derive(Default)]
pub(crate) struct FakeRaft {
    received: watch::Sender<Received>,
    pub removed: Mutex<HashSet<MemberId>>,
}

impl FakeRaft {
    /// Waits until the received data fulfil a condition.
    pub(crate) async fn until(&self, what: &str, condition: impl FnMut(&Received) -> bool) -> Received {
        let mut received = self.received.subscribe();
        let waiting = received.wait_for(condition);
        match tokio::time::timeout(TIMEOUT, waiting).await {
            Ok(received) => received.expect("the sender lives").clone(),
            Err(_) => panic!("timed out waiting for {what}"),
        }
    }

    pub(crate) fn now(&self) -> Received {
        self.received.borrow().clone()
    }
}

impl Inbox for FakeRaft {
    fn is_removed(&self, id: MemberId) -> bool {
        self.removed.lock().expect("lock").contains(&id)
    }

    fn verify_snapshot(&self, dir: &Path) -> Result<(), String> {
        match dir.join("rotten").exists() {
            true => Err("the snapshot is corrupt".to_owned()),
            false => Ok(()),
        }
    }

    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        if messages.iter().any(|message| body(message) == "malformed") {
            return Err(StepError::Malformed("test"));
        }
        self.received.send_modify(|received| {
            received.messages.extend(messages);
            received.batches += 1;
        });
        Ok(())
    }

    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        self.received
            .send_modify(|received| received.snapshots.push((message, dir)));
        Ok(())
    }

    fn report_unreachable(&self, id: MemberId) {
        self.received
            .send_modify(|received| received.unreachable.push(id));
    }

    fn report_down(&self, id: MemberId) {
        self.received.send_modify(|received| received.down.push(id));
    }

    fn report_snapshot(&self, id: MemberId, ok: bool) {
        self.received
            .send_modify(|received| received.reports.push((id, ok)));
    }
}

/// Connections that can all be cut, at once or after a number of bytes.
pub(crate) struct Network {
    generation: watch::Sender<u64>,
    bytes_left: AtomicI64,
    pub written: AtomicU64,
}

impl Network {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            generation: watch::Sender::new(0),
            bytes_left: AtomicI64::new(i64::MAX),
            written: AtomicU64::new(0),
        })
    }

    /// Cuts all open connections.
    pub(crate) fn cut(&self) {
        self.generation.send_modify(|generation| *generation += 1);
    }

    /// Cuts all connections once this many further bytes were written.
    pub(crate) fn cut_after(&self, bytes: i64) {
        self.bytes_left.store(bytes, Ordering::SeqCst);
    }
}

pub(crate) struct CuttableConnector(pub Arc<Network>);

impl Connector for CuttableConnector {
    fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let network = self.0.clone();
        async move {
            let mut generation = network.generation.subscribe();
            let io = Plain.connect(url).await?;
            generation.mark_unchanged();
            let cut = async move { generation.changed().await.unwrap_or_default() }.boxed();
            Ok(Box::new(CuttableIo { io, cut, network }) as BoxIo)
        }
        .boxed()
    }
}

/// Connector of a member whose firewall blocks all outgoing connections.
pub(crate) struct FailingConnector;

impl Connector for FailingConnector {
    fn connect(&self, _: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        std::future::ready(Err(io::ErrorKind::PermissionDenied.into())).boxed()
    }
}

struct CuttableIo {
    io: BoxIo,
    cut: BoxFuture<'static, ()>,
    network: Arc<Network>,
}

impl CuttableIo {
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.cut.poll_unpin(context) {
            Poll::Ready(()) => {
                self.cut = std::future::ready(()).boxed();
                Err(io::ErrorKind::ConnectionReset.into())
            }
            Poll::Pending => Ok(()),
        }
    }
}

impl AsyncRead for CuttableIo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.io).poll_read(context, buf)
    }
}

impl AsyncWrite for CuttableIo {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(context)?;
        let written = Pin::new(&mut self.io).poll_write(context, buf);
        if let Poll::Ready(Ok(bytes)) = written {
            self.network.written.fetch_add(bytes as u64, Ordering::SeqCst);
            let left = self.network.bytes_left.fetch_sub(bytes as i64, Ordering::SeqCst) - bytes as i64;
            if left <= 0 {
                self.network.bytes_left.store(i64::MAX, Ordering::SeqCst);
                self.network.cut();
            }
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

/// Member that listens on a free port.
pub(crate) struct Node {
    pub id: MemberId,
    pub url: String,
    pub peers: Peers,
    pub raft: Arc<FakeRaft>,
    /// The version of Quorate that it reports.
    pub release: Arc<Mutex<&'static str>>,
    pub reports: Arc<peer::Reports>,
    pub network: Arc<Network>,
    pub dir: TempDir,
    pub rejections: Arc<telemetry::rejections::Rejections>,
}

impl Node {
    pub(crate) async fn start(id: u64) -> Self {
        Self::start_in(CLUSTER, id).await
    }

    pub(crate) async fn start_in(cluster: ClusterId, id: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let network = Network::new();
        let connector = Arc::new(CuttableConnector(network.clone()));
        Self::start_with(cluster, id, url, accept_tcp(listener), connector, network)
    }

    /// Starts a member that passes requests to `node`.
    pub(crate) async fn serve(node: &node::Handle) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let ids = (CLUSTER, node.member_id().0);
        Self::new(
            ids,
            url,
            accept_tcp(listener),
            Arc::new(Plain),
            Network::new(),
            node.weak(),
        )
    }

    /// Starts a member that cannot connect to others.
    pub(crate) async fn start_without_outgoing(id: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let url = format!("http://{}", listener.local_addr().expect("address"));
        Self::start_with(
            CLUSTER,
            id,
            url,
            accept_tcp(listener),
            Arc::new(FailingConnector),
            Network::new(),
        )
    }

    pub(crate) fn start_with(
        cluster: ClusterId,
        id: u64,
        url: String,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        connector: Arc<dyn Connector>,
        network: Arc<Network>,
    ) -> Self {
        Self::new(
            (cluster, id),
            url,
            incoming,
            connector,
            network,
            WeakHandle::default(),
        )
    }

    fn new(
        (cluster, id): (ClusterId, u64),
        url: String,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        connector: Arc<dyn Connector>,
        network: Arc<Network>,
        node: WeakHandle,
    ) -> Self {
        let id = MemberId(id);
        let dir = tempfile::tempdir().expect("tempdir");
        let rejections = Arc::default();
        let peers = Peers::new(Options {
            authenticator: None,
            is_replica: false,
            identity: Identity {
                cluster,
                member: id,
                version: "3.7.1".to_owned(),
                peer_urls: vec![url.clone()],
            },
            connector,
            snapshot_dir: dir.path().join("incoming"),
            connect_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_millis(500),
            message_bytes_max: 16 << 20,
            connections_max: 256,
            rejections: Arc::clone(&rejections),
            snapshot_rate: 0,
            registry: prometheus::Registry::new(),
        })
        .expect("peers");
        let raft = Arc::new(FakeRaft::default());
        let release = Arc::new(Mutex::new("0.6.0"));
        let installed = release.clone();
        let reports = Arc::default();
        let local = LocalMember {
            node,
            release: Box::new(move || *installed.lock().expect("lock")),
            joins: None,
            reports: Arc::clone(&reports),
        };
        peers.attach(raft.clone());
        let (serving, local) = (peers.clone(), Arc::new(local));
        tokio::spawn(async move { serving.serve(incoming, local, std::future::pending()).await });
        Self {
            id,
            url,
            peers,
            raft,
            release,
            reports,
            network,
            dir,
            rejections,
        }
    }

    /// Adds the other node as a peer.
    pub(crate) fn add_peer(&self, other: &Node) {
        self.peers.add(other.id, vec![other.url.clone()]);
    }

    pub(crate) fn send(&self, to: &Node, bodies: &[&str]) {
        let messages = bodies.iter().map(|body| message(self.id, body)).collect();
        raft_engine::Transport::send(&self.peers, to.id.0, messages);
    }

    /// Waits for the connection to the other node. Raft would send heartbeats until it is up.
    pub(crate) async fn connected(&self, to: &Node) {
        let connected = async {
            while self.peers.connected_for(to.id).is_none() {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, connected)
            .await
            .expect("never connected");
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.peers.stop();
    }
}

/// The node of a cluster with one member.
pub(crate) struct Leader {
    pub node: node::Handle,
    _dir: TempDir,
}

impl Leader {
    pub(crate) async fn start(id: u64) -> Leader {
        let dir = tempfile::tempdir().expect("tempdir");
        let bootstrap = node::Bootstrap::New {
            member: MemberId(id),
            cluster: CLUSTER,
            members: vec![model::pb::etcdserverpb::Member {
                id,
                name: "one".to_owned(),
                peer_urls: vec!["http://a:2380".to_owned()],
                ..Default::default()
            }],
        };
        let resources = node::Resources::for_tests(dir.path().to_owned(), bootstrap, Arc::new(node::NoPeers));
        let node = node::Handle::start(node::Options::for_tests(), resources).expect("a node");
        node.ready().await;
        while node.cluster().version().is_none() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        Leader { node, _dir: dir }
    }

    /// Grants a lease whose TTL is 100 times its ID.
    pub(crate) async fn grant(&self, id: i64) {
        let request = model::pb::etcdserverpb::LeaseGrantRequest { id, ttl: id * 100 };
        self.node
            .leases()
            .grant(request, &self.node.root())
            .await
            .expect("a lease");
    }

    /// Adds a learner that never starts.
    pub(crate) async fn add_learner(&self) -> MemberId {
        let (urls, root) = (vec!["http://b:2380".to_owned()], self.node.root());
        let added = self
            .node
            .members()
            .add(urls, true, &root)
            .await
            .expect("a learner");
        MemberId(added.member.expect("the learner").id)
    }
}

//! Members with a fake raft, and connections that tests can cut.

use api::quorate::peer::RaftBatch;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use model::pb::etcdserverpb as pb;
use model::{ClusterId, MemberId, Rejection};
use peer::{
    BoxIo, Connector, Identity, Inbox, IncomingConnection, Options, Peers, Plain, Requests, Versions,
    accept_tcp,
};
use raft_engine::StepError;
use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::watch;
use url::Url;

pub const CLUSTER: ClusterId = ClusterId(0xc1);

/// Timeout for every wait; longer than any of them takes, even on a slow machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a raft message (type, to, from) with a body that is not part of raft's format; enough for a transport.
pub fn message(from: MemberId, body: &str) -> Bytes {
    let mut bytes = vec![0x08, 0x03, 0x10, 0x01, 0x18, from.0 as u8];
    bytes.extend_from_slice(&[0x62, body.len() as u8]);
    bytes.extend_from_slice(body.as_bytes());
    bytes.into()
}

/// Computes a checksum independently of the product code, as the protocol description defines it.
pub fn checksum<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u32 {
    let framed = parts.into_iter();
    let framed = framed.flat_map(|part| [&(part.len() as u64).to_le_bytes(), part].concat());
    crc32c::crc32c(&framed.collect::<Vec<u8>>())
}

/// Returns a batch with a correct checksum.
pub fn batch(messages: Vec<Bytes>) -> RaftBatch {
    RaftBatch {
        crc: checksum(messages.iter().map(|message| &message[..])),
        messages,
    }
}

pub fn body(message: &Bytes) -> String {
    String::from_utf8_lossy(&message[8..]).into_owned()
}

/// Everything passed to raft so far.
#[derive(Clone, Debug, Default)]
pub struct Received {
    pub messages: Vec<Bytes>,
    pub batches: usize,
    pub snapshots: Vec<(Bytes, PathBuf)>,
    pub unreachable: Vec<MemberId>,
    pub down: Vec<MemberId>,
    pub reports: Vec<(MemberId, bool)>,
}

#[derive(Default)]
pub struct FakeRaft {
    received: watch::Sender<Received>,
}

impl FakeRaft {
    /// Waits until the received data fulfil a condition.
    pub async fn until(&self, what: &str, condition: impl FnMut(&Received) -> bool) -> Received {
        let mut received = self.received.subscribe();
        let waiting = received.wait_for(condition);
        match tokio::time::timeout(TIMEOUT, waiting).await {
            Ok(received) => received.expect("the sender lives").clone(),
            Err(_) => panic!("timed out waiting for {what}"),
        }
    }

    pub fn now(&self) -> Received {
        self.received.borrow().clone()
    }
}

impl Inbox for FakeRaft {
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

/// Request handler with fixed responses.
#[derive(Default)]
pub struct FakeRequests {
    pub removed: Mutex<HashSet<MemberId>>,
    pub unhealthy: AtomicBool,
    /// The version of Quorate, if it is not 0.6.0.
    pub release: Mutex<Option<&'static str>>,
    /// The store for the next repair.
    pub store: Mutex<Option<peer::Checkpoint>>,
}

#[tonic::async_trait]
impl Requests for FakeRequests {
    async fn join(&self, _: peer::JoinRequest, _: bool) -> Result<peer::JoinResponse, String> {
        Err("wrong token".to_owned())
    }

    async fn keep_alives(&self, ids: Vec<i64>) -> Result<Vec<i64>, Rejection> {
        match ids[0] {
            404 => Err(Rejection::LeaseNotFound),
            408 => std::future::pending().await,
            _ => Ok(ids.into_iter().take_while(|id| *id != 404).collect()),
        }
    }

    async fn time_to_live(
        &self,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Rejection> {
        let keys = if request.keys {
            vec![Bytes::from_static(b"k")]
        } else {
            vec![]
        };
        Ok(pb::LeaseTimeToLiveResponse {
            id: request.id,
            ttl: 7,
            granted_ttl: 60,
            keys,
            ..Default::default()
        })
    }

    async fn promote(
        &self,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Rejection> {
        match request.id {
            404 => Err(Rejection::MemberNotFound),
            _ => Err(Rejection::LearnerNotReady),
        }
    }

    async fn hash_kv(&self, request: pb::HashKvRequest) -> Result<pb::HashKvResponse, Rejection> {
        Ok(pb::HashKvResponse {
            hash: 42,
            hash_revision: request.revision,
            ..Default::default()
        })
    }

    fn verify_snapshot(&self, dir: &std::path::Path) -> Result<(), String> {
        match dir.join("rotten").exists() {
            true => Err("the snapshot is corrupt".to_owned()),
            false => Ok(()),
        }
    }

    async fn store_for_repair(&self, request: peer::StoreRequest) -> Result<peer::Checkpoint, String> {
        self.store
            .lock()
            .expect("lock")
            .take()
            .ok_or(format!("no store for {request:?}"))
    }

    fn versions(&self) -> Versions {
        Versions {
            server: "3.7.1".to_owned(),
            cluster: "3.7.0".to_owned(),
            storage: "3.7.0".to_owned(),
            quorate: self.release.lock().expect("lock").unwrap_or("0.6.0").to_owned(),
        }
    }

    fn members(&self) -> Vec<pb::Member> {
        vec![
            pb::Member {
                id: 0x8e9e_05c5_2164_694d,
                name: "a".to_owned(),
                peer_urls: vec!["http://a:2380".to_owned()],
                client_urls: vec!["http://a:2379".to_owned()],
                is_learner: false,
            },
            pb::Member {
                id: 2,
                peer_urls: vec!["http://b:2380".to_owned()],
                is_learner: true,
                ..Default::default()
            },
        ]
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.removed.lock().expect("lock").contains(&id)
    }

    fn downgrade_enabled(&self) -> bool {
        false
    }

    fn healthy(&self) -> bool {
        !self.unhealthy.load(Ordering::Relaxed)
    }
}

/// Connections that can all be cut, at once or after a number of bytes.
pub struct Network {
    generation: watch::Sender<u64>,
    bytes_left: AtomicI64,
    pub written: AtomicU64,
}

impl Network {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            generation: watch::Sender::new(0),
            bytes_left: AtomicI64::new(i64::MAX),
            written: AtomicU64::new(0),
        })
    }

    /// Cuts all open connections.
    pub fn cut(&self) {
        self.generation.send_modify(|generation| *generation += 1);
    }

    /// Cuts all connections once this many further bytes were written.
    pub fn cut_after(&self, bytes: i64) {
        self.bytes_left.store(bytes, Ordering::SeqCst);
    }
}

pub struct CuttableConnector(pub Arc<Network>);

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
pub struct FailingConnector;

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
pub struct Node {
    pub id: MemberId,
    pub url: String,
    pub peers: Peers,
    pub raft: Arc<FakeRaft>,
    pub requests: Arc<FakeRequests>,
    pub network: Arc<Network>,
    pub dir: TempDir,
    pub rejections: Arc<::rejections::Rejections>,
}

impl Node {
    pub async fn start(id: u64) -> Self {
        Self::start_in(CLUSTER, id).await
    }

    pub async fn start_in(cluster: ClusterId, id: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let network = Network::new();
        let connector = Arc::new(CuttableConnector(network.clone()));
        Self::start_with(cluster, id, url, accept_tcp(listener), connector, network)
    }

    /// Starts a member that cannot connect to others.
    pub async fn start_without_outgoing(id: u64) -> Self {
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

    pub fn start_with(
        cluster: ClusterId,
        id: u64,
        url: String,
        incoming: BoxStream<'static, io::Result<IncomingConnection>>,
        connector: Arc<dyn Connector>,
        network: Arc<Network>,
    ) -> Self {
        let id = MemberId(id);
        let dir = tempfile::tempdir().expect("tempdir");
        let rejections = Arc::default();
        let peers = Peers::new(Options {
            authenticator: None,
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
        let requests = Arc::new(FakeRequests::default());
        peers.attach(raft.clone());
        let (serving, handler) = (peers.clone(), requests.clone());
        tokio::spawn(async move { serving.serve(incoming, handler, std::future::pending()).await });
        Self {
            id,
            url,
            peers,
            raft,
            requests,
            network,
            dir,
            rejections,
        }
    }

    /// Adds the other node as a peer.
    pub fn add_peer(&self, other: &Node) {
        self.peers.add(other.id, vec![other.url.clone()]);
    }

    pub fn send(&self, to: &Node, bodies: &[&str]) {
        let messages = bodies.iter().map(|body| message(self.id, body)).collect();
        raft_engine::Transport::send(&self.peers, to.id.0, messages);
    }

    /// Waits for the connection to the other node. Raft would send heartbeats until it is up.
    pub async fn connected(&self, to: &Node) {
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

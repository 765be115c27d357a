//! Members with a fake raft. A member that reports no version of Quorate counts as etcd for the others.

use bytes::Bytes;
use futures::future::BoxFuture;
use model::{ClusterId, MemberId};
use node::{Peers as _, WeakHandle};
use peer::rafthttp::message::Message;
use peer::rafthttp::snapshot_body::SnapshotMetadata;
use peer::rafthttp::{Databases, Export, MixedOptions, Peers};
use peer::{BoxIo, Connector, Identity, Inbox, LocalMember, Options, Plain, accept_tcp};
use raft_engine::StepError;
use raft_engine::wire::{put_bytes, put_number};
use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;
use url::Url;

pub(super) const CLUSTER: ClusterId = ClusterId(0xc1);

/// Timeout for every wait; longer than any of them takes, even on a slow machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns an encoded entry.
pub(super) fn entry(kind: u64, term: u64, index: u64, data: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_number(&mut out, 1, kind);
    put_number(&mut out, 2, term);
    put_number(&mut out, 3, index);
    put_bytes(&mut out, 4, data);
    out
}

/// Returns an encoded request with an ID, which does nothing.
pub(super) fn request(id: u64) -> Vec<u8> {
    let mut header = Vec::new();
    put_number(&mut header, 1, id);
    let mut out = Vec::new();
    put_bytes(&mut out, 9900, b"");
    put_bytes(&mut out, 100, &header);
    out
}

/// Returns a raft message with the fields that are not 0.
pub(super) fn message(fields: &[(u32, u64)], entries: &[Vec<u8>]) -> Message {
    let mut out = Vec::new();
    for (field, value) in fields.iter().filter(|(_, value)| *value != 0) {
        put_number(&mut out, *field, *value);
    }
    for entry in entries {
        put_bytes(&mut out, 7, entry);
    }
    Message::decode(out.into()).expect("a valid message")
}

/// Returns an append of one request after `index`.
pub(super) fn append(from: MemberId, to: MemberId, term: u64, index: u64) -> Bytes {
    let log_term = if index == 0 { 0 } else { term };
    let fields = [
        (1, 3),
        (2, to.0),
        (3, from.0),
        (4, term),
        (5, log_term),
        (6, index),
        (8, index),
    ];
    let entry = entry(0, term, index + 1, &request(index + 1));
    message(&fields, &[entry]).encoded().clone()
}

/// Returns a heartbeat with a committed index.
pub(super) fn heartbeat(from: MemberId, to: MemberId, commit: u64) -> Bytes {
    let fields = [(1, 8), (2, to.0), (3, from.0), (4, 5), (8, commit)];
    message(&fields, &[]).encoded().clone()
}

/// Everything passed to raft so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Received {
    pub messages: Vec<Message>,
    pub snapshots: Vec<(Message, PathBuf)>,
    pub unreachable: usize,
    pub reports: Vec<(MemberId, bool)>,
    pub empty_entries: usize,
}

#[derive(Default)]
pub(super) struct FakeRaft {
    received: watch::Sender<Received>,
    pub removed: Mutex<HashSet<MemberId>>,
}

impl FakeRaft {
    /// Waits until the received data fulfil a condition.
    pub(super) async fn until(&self, what: &str, condition: impl FnMut(&Received) -> bool) -> Received {
        let mut received = self.received.subscribe();
        match tokio::time::timeout(TIMEOUT, received.wait_for(condition)).await {
            Ok(received) => received.expect("the sender lives").clone(),
            Err(_) => panic!("timed out waiting for {what}"),
        }
    }
}

impl Inbox for FakeRaft {
    fn is_removed(&self, id: MemberId) -> bool {
        self.removed.lock().expect("lock").contains(&id)
    }

    fn verify_snapshot(&self, _: &Path) -> Result<(), String> {
        Ok(())
    }

    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        // As the raft engine does: all of them or none.
        let decoded: Vec<Message> = messages
            .into_iter()
            .map(|message| {
                raft_engine::PeerMessage::decode(message.clone()).map_err(StepError::Malformed)?;
                Message::decode(message).map_err(StepError::Malformed)
            })
            .collect::<Result<_, _>>()?;
        self.received
            .send_modify(|received| received.messages.extend(decoded));
        Ok(())
    }

    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        let message = Message::decode(message).map_err(StepError::Malformed)?;
        self.received
            .send_modify(|received| received.snapshots.push((message, dir)));
        Ok(())
    }

    fn report_unreachable(&self, _: MemberId) {
        self.received.send_modify(|received| received.unreachable += 1);
    }

    fn report_snapshot(&self, id: MemberId, ok: bool) {
        self.received
            .send_modify(|received| received.reports.push((id, ok)));
    }

    fn append_empty_entry(&self) {
        self.received.send_modify(|received| received.empty_entries += 1);
    }
}

/// Conversion that only copies. The database begins with its index and term.
pub(super) struct FakeDatabases {
    pub bytes: usize,
}

impl Databases for FakeDatabases {
    fn import(&self, database: &Path, dir: &Path, _: &[u8], _: &[u8]) -> io::Result<(u64, u64)> {
        let content = std::fs::read(database)?;
        std::fs::create_dir(dir)?;
        std::fs::write(dir.join("store"), &content)?;
        Ok((content[0].into(), content[1].into()))
    }

    fn export(&self) -> BoxFuture<'static, io::Result<Export>> {
        let bytes = self.bytes;
        Box::pin(async move {
            Ok(Export {
                metadata: SnapshotMetadata {
                    index: 77,
                    term: 5,
                    configuration: Bytes::from_static(&[8, 1]),
                },
                members: Vec::new(),
                removed: Vec::new(),
                version: "3.7.0".to_owned(),
                bytes: bytes as u64,
                write: Box::new(move |out| {
                    out.write_all(&[77, 5])?;
                    (2..bytes).try_for_each(|at| out.write_all(&[at as u8]))
                }),
            })
        })
    }
}

/// Connector of a member whose firewall blocks all outgoing connections.
pub(super) struct FailingConnector;

impl Connector for FailingConnector {
    fn connect(&self, _: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::PermissionDenied.into())))
    }
}

/// Member that listens on a free port.
pub(super) struct Node {
    pub id: MemberId,
    pub url: String,
    pub peers: Peers,
    pub raft: Arc<FakeRaft>,
    /// Whether this member reports that it runs Quorate.
    pub is_quorate: Arc<AtomicBool>,
    pub dir: TempDir,
}

impl Node {
    /// Starts a member that counts as etcd.
    pub(super) async fn start(id: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        Self::start_with(id, listener, Arc::new(Plain), false)
    }

    pub(super) fn start_with(
        id: u64,
        listener: TcpListener,
        connector: Arc<dyn Connector>,
        is_quorate: bool,
    ) -> Self {
        Self::new(id, listener, connector, is_quorate, WeakHandle::default())
    }

    /// Starts a member that counts as etcd, and passes requests to `node`.
    pub(super) async fn serve(node: &node::Handle) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        Self::new(node.member_id().0, listener, Arc::new(Plain), false, node.weak())
    }

    fn new(
        id: u64,
        listener: TcpListener,
        connector: Arc<dyn Connector>,
        is_quorate: bool,
        node: WeakHandle,
    ) -> Self {
        let id = MemberId(id);
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let dir = tempfile::tempdir().expect("tempdir");
        let options = Options {
            authenticator: None,
            is_replica: false,
            identity: Identity {
                cluster: CLUSTER,
                member: id,
                version: "3.7.1".to_owned(),
                peer_urls: vec![url.clone()],
            },
            connector,
            snapshot_dir: dir.path().join("received"),
            connect_timeout: Duration::from_secs(5),
            request_timeout: Duration::from_secs(5),
            message_bytes_max: 16 << 20,
            connections_max: 256,
            rejections: Default::default(),
            snapshot_rate: 0,
            registry: prometheus::Registry::new(),
        };
        let mixed = MixedOptions {
            databases: Arc::new(FakeDatabases { bytes: 3 << 20 }),
            snapshot_dir: dir.path().join("received-etcd"),
        };
        let peers = Peers::new(options, Some(mixed)).expect("peers");
        let raft = Arc::new(FakeRaft::default());
        let is_quorate = Arc::new(AtomicBool::new(is_quorate));
        let has_release = is_quorate.clone();
        let local = LocalMember {
            node,
            release: Box::new(move || {
                if has_release.load(Ordering::SeqCst) {
                    "0.6.0"
                } else {
                    ""
                }
            }),
            joins: None,
            reports: Arc::default(),
        };
        peers.attach(raft.clone());
        let (serving, local) = (peers.clone(), Arc::new(local));
        tokio::spawn(async move {
            let incoming = accept_tcp(listener);
            serving.serve(incoming, local, std::future::pending()).await;
        });
        Self {
            id,
            url,
            peers,
            raft,
            is_quorate,
            dir,
        }
    }

    pub(super) fn add_peer(&self, peer: &Node) {
        self.peers.add(peer.id, vec![peer.url.clone()]);
    }

    pub(super) fn send(&self, to: &Node, message: Bytes) {
        raft_engine::Transport::send(&self.peers, to.id.0, vec![message]);
    }

    /// Waits for a connection to the other node.
    pub(super) async fn connected(&self, to: &Node) {
        eventually(|| self.peers.connected_for(to.id).is_some()).await;
    }
}

/// Waits for a condition.
pub(super) async fn eventually(condition: impl Fn() -> bool) {
    let fulfilled = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, fulfilled)
        .await
        .expect("the condition is never fulfilled");
}

impl Drop for Node {
    fn drop(&mut self) {
        self.peers.stop();
    }
}

/// Starts two members that are connected and regard each other as etcd.
pub(super) async fn pair() -> (Node, Node) {
    connect(Node::start(1).await, Node::start(2).await).await
}

/// Connects two members.
pub(super) async fn connect(a: Node, b: Node) -> (Node, Node) {
    a.add_peer(&b);
    b.add_peer(&a);
    a.connected(&b).await;
    b.connected(&a).await;
    (a, b)
}

/// The node of a cluster with one member.
pub(super) struct Leader {
    pub node: node::Handle,
    _dir: TempDir,
}

impl Leader {
    pub(super) async fn start(id: u64) -> Leader {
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
    pub(super) async fn grant(&self, id: i64) {
        let request = model::pb::etcdserverpb::LeaseGrantRequest { id, ttl: id * 100 };
        self.node
            .leases()
            .grant(request, &self.node.root())
            .await
            .expect("a lease");
    }

    /// Adds a learner that never starts.
    pub(super) async fn add_learner(&self) -> MemberId {
        let (urls, root) = (vec!["http://b:2380".to_owned()], self.node.root());
        let added = self
            .node
            .members()
            .add(urls, true, &root)
            .await
            .expect("a learner");
        MemberId(added.member.expect("the learner").id)
    }

    /// Acknowledges the whole log in the name of a learner.
    pub(super) async fn pretend_caught_up(&self, learner: MemberId) {
        const APPEND_RESPONSE: u64 = 4;
        let (node, index) = (&self.node, self.node.applied().0);
        let fields = [
            (1, APPEND_RESPONSE),
            (2, node.member_id().0),
            (3, learner.0),
            (4, node.term().0),
            (6, index),
        ];
        eventually(|| {
            let response = message(&fields, &[]).encoded().clone();
            node.raft().step_all(vec![response]).expect("a valid message");
            node.raft()
                .status()
                .peers
                .iter()
                .any(|peer| (peer.id, peer.matched) == (learner.0, index))
        })
        .await;
    }
}

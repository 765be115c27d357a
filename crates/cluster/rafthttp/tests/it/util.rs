//! Members with a fake raft. A member that reports no version of Quorate counts as etcd for the others.

use bytes::Bytes;
use futures::future::BoxFuture;
use model::pb::etcdserverpb as pb;
use model::{ClusterId, MemberId, Rejection};
use peer::{BoxIo, Connector, Identity, Inbox, Options, Plain, Requests, Versions, accept_tcp};
use raft_engine::StepError;
use raft_engine::wire::{put_bytes, put_number};
use rafthttp::message::Message;
use rafthttp::snapshot_body::SnapshotMetadata;
use rafthttp::{Databases, Export, MixedOptions, Peers};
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

pub const CLUSTER: ClusterId = ClusterId(0xc1);

/// Timeout for every wait; longer than any of them takes, even on a slow machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns an encoded entry.
pub fn entry(kind: u64, term: u64, index: u64, data: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_number(&mut out, 1, kind);
    put_number(&mut out, 2, term);
    put_number(&mut out, 3, index);
    put_bytes(&mut out, 4, data);
    out
}

/// Returns an encoded request with an ID, which does nothing.
pub fn request(id: u64) -> Vec<u8> {
    let mut header = Vec::new();
    put_number(&mut header, 1, id);
    let mut out = Vec::new();
    put_bytes(&mut out, 9900, b"");
    put_bytes(&mut out, 100, &header);
    out
}

/// Returns a raft message with the fields that are not 0.
pub fn message(fields: &[(u32, u64)], entries: &[Vec<u8>]) -> Message {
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
pub fn append(from: MemberId, to: MemberId, term: u64, index: u64) -> Bytes {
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
pub fn heartbeat(from: MemberId, to: MemberId, commit: u64) -> Bytes {
    let fields = [(1, 8), (2, to.0), (3, from.0), (4, 5), (8, commit)];
    message(&fields, &[]).encoded().clone()
}

/// Everything passed to raft so far.
#[derive(Clone, Debug, Default)]
pub struct Received {
    pub messages: Vec<Message>,
    pub snapshots: Vec<(Message, PathBuf)>,
    pub unreachable: usize,
    pub reports: Vec<(MemberId, bool)>,
    pub empty_entries: usize,
}

#[derive(Default)]
pub struct FakeRaft {
    received: watch::Sender<Received>,
}

impl FakeRaft {
    /// Waits until the received data fulfil a condition.
    pub async fn until(&self, what: &str, condition: impl FnMut(&Received) -> bool) -> Received {
        let mut received = self.received.subscribe();
        match tokio::time::timeout(TIMEOUT, received.wait_for(condition)).await {
            Ok(received) => received.expect("the sender lives").clone(),
            Err(_) => panic!("timed out waiting for {what}"),
        }
    }
}

impl Inbox for FakeRaft {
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

/// Request handler with fixed responses.
#[derive(Default)]
pub struct FakeRequests {
    pub removed: Mutex<HashSet<MemberId>>,
    /// Whether this member reports that it runs Quorate.
    pub quorate: AtomicBool,
}

#[peer::async_trait]
impl Requests for FakeRequests {
    async fn keep_alives(&self, ids: Vec<i64>) -> Result<Vec<i64>, Rejection> {
        match ids[0] {
            500 => Err(Rejection::NotPrimaryLessor),
            404 => Ok(vec![0]),
            id => Ok(vec![id * 10]),
        }
    }

    async fn time_to_live(
        &self,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Rejection> {
        Ok(pb::LeaseTimeToLiveResponse {
            id: request.id,
            ttl: if request.id == 404 { -1 } else { 7 },
            granted_ttl: 60,
            ..Default::default()
        })
    }

    async fn promote(
        &self,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Rejection> {
        match request.id {
            404 => Err(Rejection::MemberNotFound),
            1 => Err(Rejection::MemberNotLearner),
            2 => Err(Rejection::LearnerNotReady),
            _ => Ok(pb::MemberPromoteResponse {
                header: None,
                members: self.members(),
            }),
        }
    }

    async fn hash_kv(&self, request: pb::HashKvRequest) -> Result<pb::HashKvResponse, Rejection> {
        match request.revision {
            404 => Err(Rejection::Compacted),
            revision => Ok(pb::HashKvResponse {
                header: Some(pb::ResponseHeader {
                    revision: 99,
                    ..Default::default()
                }),
                hash: u32::MAX,
                compact_revision: 0,
                hash_revision: revision,
            }),
        }
    }

    fn versions(&self) -> Versions {
        let is_quorate = self.quorate.load(Ordering::SeqCst);
        Versions {
            server: "3.7.1".to_owned(),
            cluster: "3.7.0".to_owned(),
            storage: "3.7.0".to_owned(),
            quorate: if is_quorate { "0.6.0" } else { "" }.to_owned(),
        }
    }

    fn members(&self) -> Vec<pb::Member> {
        vec![pb::Member {
            id: u64::MAX,
            name: "a".to_owned(),
            peer_urls: vec!["http://a:2380".to_owned()],
            ..Default::default()
        }]
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.removed.lock().expect("lock").contains(&id)
    }

    fn downgrade_enabled(&self) -> bool {
        false
    }

    fn healthy(&self) -> bool {
        true
    }
}

/// Conversion that only copies. The database begins with its index and term.
pub struct FakeDatabases {
    pub bytes: usize,
}

impl Databases for FakeDatabases {
    fn import(&self, database: &Path, dir: &Path) -> io::Result<(u64, u64)> {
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
pub struct FailingConnector;

impl Connector for FailingConnector {
    fn connect(&self, _: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::PermissionDenied.into())))
    }
}

/// Member that listens on a free port.
pub struct Node {
    pub id: MemberId,
    pub url: String,
    pub peers: Peers,
    pub raft: Arc<FakeRaft>,
    pub requests: Arc<FakeRequests>,
    pub dir: TempDir,
}

impl Node {
    /// Starts a member that counts as etcd.
    pub async fn start(id: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind");
        Self::start_with(id, listener, Arc::new(Plain), false)
    }

    pub fn start_with(
        id: u64,
        listener: TcpListener,
        connector: Arc<dyn Connector>,
        is_quorate: bool,
    ) -> Self {
        let id = MemberId(id);
        let url = format!("http://{}", listener.local_addr().expect("address"));
        let dir = tempfile::tempdir().expect("tempdir");
        let options = Options {
            authenticator: None,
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
        let requests = Arc::new(FakeRequests::default());
        requests.quorate.store(is_quorate, Ordering::SeqCst);
        peers.attach(raft.clone());
        let (serving, handler) = (peers.clone(), requests.clone());
        tokio::spawn(async move {
            let incoming = accept_tcp(listener);
            serving.serve(incoming, handler, std::future::pending()).await;
        });
        Self {
            id,
            url,
            peers,
            raft,
            requests,
            dir,
        }
    }

    pub fn add_peer(&self, peer: &Node) {
        self.peers.add(peer.id, vec![peer.url.clone()]);
    }

    pub fn send(&self, to: &Node, message: Bytes) {
        raft_engine::Transport::send(&self.peers, to.id.0, vec![message]);
    }

    /// Waits for a connection to the other node.
    pub async fn connected(&self, to: &Node) {
        eventually(|| self.peers.connected_for(to.id).is_some()).await;
    }
}

/// Waits for a condition.
pub async fn eventually(condition: impl Fn() -> bool) {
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
pub async fn pair() -> (Node, Node) {
    let (a, b) = (Node::start(1).await, Node::start(2).await);
    a.add_peer(&b);
    b.add_peer(&a);
    a.connected(&b).await;
    b.connected(&a).await;
    (a, b)
}

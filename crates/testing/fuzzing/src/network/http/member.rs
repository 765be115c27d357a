//! The peer listener of a member whose Raft accepts every well-formed message, also from members that run etcd.

use bytes::Bytes;
use futures::{StreamExt, stream};
use model::{ClusterId, MemberId};
use peer::rafthttp::{Databases, Export, MixedOptions, Peers};
use peer::{Identity, Inbox, IncomingConnection, LocalMember, Options, Plain};
use raft_engine::{PeerMessage, StepError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;

type Listener = mpsc::Sender<DuplexStream>;

/// Connects to the listener. The first call starts it, and it runs until the process ends.
pub(super) async fn connect() -> DuplexStream {
    static LISTENER: OnceLock<Listener> = OnceLock::new();
    let (near, far) = tokio::io::duplex(1 << 16);
    let listener = LISTENER.get_or_init(start);
    listener.send(far).await.expect("the member listens");
    near
}

fn start() -> Listener {
    // Never deleted, because the listener runs until the process ends.
    let dir = crate::scratch::directory().keep();
    let options = Options {
        authenticator: None,
        is_replica: false,
        identity: Identity {
            cluster: ClusterId(1),
            member: MemberId(1),
            version: "3.7.1".into(),
            peer_urls: vec!["http://127.0.0.1:2380".into()],
        },
        connector: Arc::new(Plain),
        snapshot_dir: dir.join("snapshots"),
        connect_timeout: Duration::from_secs(1),
        request_timeout: Duration::from_secs(1),
        message_bytes_max: 1 << 20,
        connections_max: 256,
        rejections: Default::default(),
        snapshot_rate: 0,
        registry: prometheus::Registry::new(),
    };
    let mixed = MixedOptions {
        databases: Arc::new(NoDatabases),
        snapshot_dir: dir.join("etcd"),
    };
    let peers = Peers::new(options, Some(mixed)).expect("a directory of our own");
    peers.attach(Arc::new(Raft));
    let (listener, connections) = mpsc::channel::<DuplexStream>(8);
    let incoming = stream::unfold(connections, async |mut connections| {
        let stream = connections.recv().await?;
        let ready: io::Result<peer::BoxIo> = Ok(Box::new(stream));
        let accepting = IncomingConnection {
            remote_addr: String::new(),
            handshake: Box::pin(std::future::ready(ready)),
        };
        Some((Ok(accepting), connections))
    });
    // Without a node, all requests that need its state are rejected. Without a release, etcd's protocol is open to all.
    let local = Arc::new(LocalMember {
        node: node::WeakHandle::default(),
        release: Box::new(|| ""),
        joins: None,
        reports: Arc::default(),
    });
    tokio::spawn(async move {
        peers.serve(incoming.boxed(), local, std::future::pending()).await;
    });
    listener
}

/// Rejects all databases. They have a target of their own.
struct NoDatabases;

impl Databases for NoDatabases {
    fn import(&self, _: &Path, _: &Path, _: &[u8], _: &[u8]) -> io::Result<(u64, u64)> {
        Err(io::ErrorKind::InvalidData.into())
    }

    fn export(&self) -> futures::future::BoxFuture<'static, io::Result<Export>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }
}

/// Decodes messages for Raft and discards them.
struct Raft;

impl Inbox for Raft {
    fn is_removed(&self, id: MemberId) -> bool {
        id == MemberId(9)
    }

    fn verify_snapshot(&self, _: &Path) -> Result<(), String> {
        Ok(())
    }

    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        for message in messages {
            PeerMessage::decode(message).map_err(StepError::Malformed)?;
        }
        Ok(())
    }

    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        let _ = std::fs::remove_dir_all(dir);
        PeerMessage::decode(message).map_err(StepError::Malformed)?;
        Ok(())
    }

    fn report_unreachable(&self, _: MemberId) {}

    fn report_snapshot(&self, _: MemberId, _: bool) {}
}

//! A cluster of one member behind a gateway.

use bytes::Bytes;
use gateway::{Accept, AllowedProtocols, Listener};
use model::pb::etcdserverpb as pb;
use model::{ClusterId, LeaseId, MemberId, Rejection};
use node::{AutoCompaction, Bootstrap, BoxFuture, Handle, Peers};
use raft_engine::{Checkpoint, Transport};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use storage::memory::MemoryBackend;
use tokio::net::{UnixListener, UnixStream};

/// Connects to the gateway. The first call starts it, and it runs until the process ends.
pub(super) async fn connect() -> UnixStream {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    let path = match PATH.get() {
        Some(path) => path.clone(),
        None => {
            let path = start().await;
            PATH.get_or_init(|| path).clone()
        }
    };
    UnixStream::connect(path).await.expect("the gateway listens")
}

async fn start() -> PathBuf {
    // Never deleted, because the gateway runs until the process ends.
    let dir = crate::scratch::directory().keep();
    let registry = prometheus::Registry::new();
    let node = Handle::start(options(dir.join("data"), registry.clone())).expect("a member of one starts");
    node.ready().await;
    let path = dir.join("socket");
    let socket = UnixListener::bind(&path).expect("a path of our own");
    let options = gateway::Options {
        rpc_threads: 1,
        discovery_service: true,
        ..gateway::Options::default()
    };
    let listeners = vec![Listener::plain(Accept::Unix(socket), AllowedProtocols::All)];
    tokio::spawn(gateway::serve(
        options,
        listeners,
        node,
        registry,
        std::future::pending(),
    ));
    path
}

fn options(data_dir: PathBuf, registry: prometheus::Registry) -> node::Options {
    let id = MemberId(1);
    node::Options {
        data_dir,
        wal_dir: None,
        wal_files: None,
        environment: Arc::new(node::SystemEnvironment),
        name: "one".into(),
        client_urls: vec!["http://127.0.0.1:2379".into()],
        bootstrap: Bootstrap::New {
            member: id,
            cluster: ClusterId(1),
            members: vec![pb::Member {
                id: id.0,
                name: "one".into(),
                peer_urls: vec!["http://127.0.0.1:2380".into()],
                ..Default::default()
            }],
        },
        force_new_cluster: false,
        heartbeat: Duration::from_millis(20),
        election_timeout: Duration::from_millis(200),
        initial_election_tick_advance: true,
        pre_vote: true,
        snapshot_count: 10_000,
        flush_age: Duration::from_secs(60),
        snapshot_catchup_entries: 5_000,
        request_bytes_max: 1536 * 1024,
        txn_keys_max: 1_000_000,
        slow_apply: Duration::from_millis(100),
        quota_bytes: None,
        space: node::SpaceOptions::default(),
        learners_max: 1,
        strict_reconfig_check: true,
        keep_cluster_version: false,
        auto_compaction: AutoCompaction::Off,
        compaction_batch: 1000,
        compaction_pause: Duration::from_millis(1),
        defrag_threshold: None,
        compaction_hash: true,
        large_value_bytes: None,
        row_cache_bytes: 1 << 20,
        watch: watch::Options::default(),
        lease_checkpoints: false,
        version: "3.7.1".into(),
        tokens: Arc::new(auth::Tokens::open("simple", Duration::from_secs(300)).expect("simple tokens")),
        bcrypt_cost: 4,
        wal: wal::Options::default(),
        open_store: Arc::new(|path| Ok(Arc::new(MemoryBackend::open(path)?) as Arc<dyn storage::Backend>)),
        peers: Arc::new(NoPeers),
        transport: Arc::new(NoPeers),
        archive: None,
        tracer: None,
        registry,
    }
}

/// Peers of a member that has none.
struct NoPeers;

impl Peers for NoPeers {
    fn keep_alive(&self, _: MemberId, _: LeaseId) -> BoxFuture<node::Result<i64>> {
        Box::pin(async { Err(Rejection::NoLeader.into()) })
    }

    fn time_to_live(
        &self,
        _: MemberId,
        _: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<node::Result<pb::LeaseTimeToLiveResponse>> {
        Box::pin(async { Err(Rejection::NoLeader.into()) })
    }

    fn promote(
        &self,
        _: MemberId,
        _: MemberId,
        _: Option<String>,
    ) -> BoxFuture<node::Result<Vec<pb::Member>>> {
        Box::pin(async { Err(Rejection::NoLeader.into()) })
    }

    fn version(&self, _: MemberId) -> BoxFuture<Option<String>> {
        Box::pin(async { None })
    }

    fn connected_for(&self, _: MemberId) -> Option<Duration> {
        None
    }

    fn members_changed(&self, _: &[pb::Member]) {}
}

impl Transport for NoPeers {
    fn send(&self, _: u64, _: Vec<Bytes>) {}

    fn send_snapshot(&self, _: u64, _: Bytes, _: Checkpoint) {}
}

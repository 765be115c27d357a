//! Clusters on memory stores, with real WALs in a temporary directory.

use crate::net::{Link, Net};
use model::pb::etcdserverpb as pb;
use model::{ClusterId, MemberId, Request, Response};
use node::{Bootstrap, Caller, Handle, Options, Resources, StoreOpener};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};

/// Timeout for every expected event.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct Cluster {
    pub net: Arc<Net>,
    pub nodes: HashMap<u64, Handle>,
    stores: Stores,
    dir: tempfile::TempDir,
    members: Vec<pb::Member>,
}

/// Memory stores by directory. Like files, they outlive their node.
#[derive(Clone, Default)]
struct Stores(Arc<Mutex<HashMap<PathBuf, Arc<MemoryBackend>>>>);

impl Stores {
    fn opener(&self) -> StoreOpener {
        let stores = self.0.clone();
        Arc::new(move |path: &Path| -> storage::Result<Arc<dyn Backend>> {
            let mut stores = stores.lock();
            if let Some(store) = stores.get(path) {
                return Ok(store.clone());
            }
            let store = Arc::new(MemoryBackend::open(path)?.with_purges());
            stores.insert(path.to_owned(), store.clone());
            Ok(store)
        })
    }

    /// Discards all writes that were not flushed.
    fn crash(&self, below: &Path) {
        for (path, store) in self.0.lock().iter_mut() {
            if path.starts_with(below) {
                *store = Arc::new(store.crash());
            }
        }
    }
}

impl Cluster {
    /// Starts a cluster of `size` members with ids from 1 on.
    pub(crate) async fn start(size: u64) -> Cluster {
        Cluster::start_with(size, |_| {}).await
    }

    pub(crate) async fn start_with(size: u64, adjust: impl Fn(&mut Options)) -> Cluster {
        Cluster::start_on(size, |options, _| adjust(options)).await
    }

    pub(crate) async fn start_on(size: u64, adjust: impl Fn(&mut Options, &mut Resources)) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Cluster {
            net: Net::new(dir.path()),
            nodes: HashMap::new(),
            stores: Stores::default(),
            members: (1..=size).map(member).collect(),
            dir,
        };
        for id in 1..=size {
            cluster.run_on(id, &adjust);
        }
        for node in cluster.nodes.values() {
            within(node.ready()).await;
        }
        cluster
    }

    /// Starts a member on its existing directory.
    pub(crate) fn run(&mut self, id: u64, adjust: impl Fn(&mut Options)) -> Handle {
        self.run_on(id, |options, _| adjust(options))
    }

    pub(crate) fn run_on(&mut self, id: u64, adjust: impl Fn(&mut Options, &mut Resources)) -> Handle {
        let bootstrap = Bootstrap::New {
            member: MemberId(id),
            cluster: ClusterId(7),
            members: self.members.clone(),
        };
        self.run_with(id, bootstrap, adjust)
    }

    /// Starts a new member that the cluster has added as `id`.
    pub(crate) fn run_joining(&mut self, id: u64, members: Vec<pb::Member>) -> Handle {
        let bootstrap = Bootstrap::Join {
            member: MemberId(id),
            cluster: ClusterId(7),
            members,
        };
        self.run_with(id, bootstrap, |_, _| {})
    }

    fn run_with(
        &mut self,
        id: u64,
        bootstrap: Bootstrap,
        adjust: impl Fn(&mut Options, &mut Resources),
    ) -> Handle {
        let link = Arc::new(Link {
            net: self.net.clone(),
            member: id,
        });
        let data_dir = self.dir_of(id);
        std::fs::create_dir_all(&data_dir).unwrap();
        let mut options = Options::for_tests();
        options.election_timeout = Duration::from_millis(300);
        options.mvcc.compaction_hash = false;
        options.mvcc.large_value_bytes = Some(1);
        options.wal.fsync = false;
        let mut resources = Resources {
            name: format!("m{id}"),
            client_urls: vec![format!("http://client-{id}:2379")],
            open_store: self.stores.opener(),
            ..Resources::for_tests(data_dir, bootstrap, link)
        };
        adjust(&mut options, &mut resources);
        let node = Handle::start(options, resources).unwrap();
        self.net.join(node.clone());
        self.nodes.insert(id, node.clone());
        node
    }

    pub(crate) fn node(&self, id: u64) -> &Handle {
        &self.nodes[&id]
    }

    pub(crate) async fn stop(&mut self, id: u64) {
        let node = self.nodes.remove(&id).unwrap();
        within(node.stop()).await;
        self.net.leave(MemberId(id));
    }

    /// Stops a member and discards all writes to its store that were not flushed.
    pub(crate) async fn crash(&mut self, id: u64) {
        // Replace the store first, so that the flush of the graceful stop has no effect.
        let before = self.dir_of(id);
        self.stores.crash(&before);
        self.stop(id).await;
    }

    /// Flips a bit of `byte` in the history of a stopped member, in the newest record that contains it.
    pub(crate) fn corrupt(&self, id: u64, byte: u8) {
        let below = self.dir_of(id);
        let stores = self.stores.0.lock();
        let store = stores
            .iter()
            .find(|(path, _)| path.starts_with(&below))
            .unwrap()
            .1;
        let snapshot = store.snapshot().unwrap();
        let mut cursor = snapshot
            .scan(ColumnFamily::Log, (Bound::Unbounded, Bound::Unbounded))
            .unwrap();
        let (key, mut value, position) = loop {
            let (key, value) = cursor.prev().unwrap().unwrap();
            if let Some(position) = value.iter().position(|found| *found == byte) {
                break (key.to_vec(), value.to_vec(), position);
            }
        };
        value[position] ^= 1;
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Log, key, value);
        drop(cursor);
        store.write(batch).unwrap();
    }

    pub(crate) async fn leader(&self) -> Handle {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            if let Some(leader) = self.nodes.values().find(|node| node.is_leader()) {
                return leader.clone();
            }
            assert!(tokio::time::Instant::now() < deadline, "no leader");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    pub(crate) async fn followers(&self) -> Vec<Handle> {
        let leader = self.leader().await.member_id();
        let others = self.nodes.values().filter(|node| node.member_id() != leader);
        others.cloned().collect()
    }

    fn dir_of(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("m{id}"))
    }
}

pub(crate) fn member(id: u64) -> pb::Member {
    pb::Member {
        id,
        name: format!("m{id}"),
        peer_urls: vec![format!("http://peer-{id}:2380")],
        ..Default::default()
    }
}

/// Fails the test if `work` takes too long.
pub(crate) async fn within<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, work).await.expect("took too long")
}

/// Waits until a condition holds.
pub(crate) async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while !holds().await {
        assert!(tokio::time::Instant::now() < deadline, "{what} did not happen");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) async fn put(node: &Handle, key: &str, value: &str) -> node::Result<i64> {
    put_with_lease(node, key, value, 0).await
}

pub(crate) async fn put_with_lease(node: &Handle, key: &str, value: &str, lease: i64) -> node::Result<i64> {
    let request = Request::Put(pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        lease,
        ..Default::default()
    });
    match within(node.propose(request, &Caller::anonymous())).await? {
        Response::Put(response) => Ok(response.header.unwrap().revision),
        other => panic!("{other:?}"),
    }
}

/// Reads the value of a key linearizably.
pub(crate) async fn get(node: &Handle, key: &str) -> node::Result<Option<String>> {
    read(node, key, false).await
}

/// Reads the value of a key from the store of this member.
pub(crate) async fn get_local(node: &Handle, key: &str) -> Option<String> {
    read(node, key, true).await.unwrap()
}

async fn read(node: &Handle, key: &str, serializable: bool) -> node::Result<Option<String>> {
    use prost::Message;
    let request = pb::RangeRequest {
        key: key.to_owned().into(),
        serializable,
        ..Default::default()
    };
    let response = within(node.keys().range(request, &Caller::anonymous())).await?;
    let value = |kv: &bytes::Bytes| {
        let kv = model::pb::mvccpb::KeyValue::decode(kv.clone()).unwrap();
        String::from_utf8(kv.value.to_vec()).unwrap()
    };
    Ok(response.kvs.first().map(value))
}

pub(crate) async fn grant(node: &Handle, ttl: i64) -> i64 {
    let request = pb::LeaseGrantRequest { id: 0, ttl };
    within(node.leases().grant(request, &Caller::anonymous()))
        .await
        .unwrap()
        .id
}

//! Members whose store has stalled.

use crate::cluster::{Cluster, eventually, get, put, within};
use bytes::Bytes;
use model::{Command, Rejection, Request, pb::etcdserverpb::PutRequest};
use node::Handle;
use parking_lot::{Condvar, Mutex};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::{Backend, Batch, ColumnFamily, Result, Sizes, Snapshot};

/// The member whose writes are blocked; 0 for none.
#[derive(Default)]
struct Stall {
    member: Mutex<u64>,
    changed: Condvar,
}

impl Stall {
    fn set(&self, member: u64) {
        *self.member.lock() = member;
        self.changed.notify_all();
    }
}

struct StallingStore {
    inner: Arc<dyn Backend>,
    member: u64,
    stall: Arc<Stall>,
}

impl Backend for StallingStore {
    fn write(&self, batch: Batch) -> Result<()> {
        let Stall { member, changed } = &*self.stall;
        changed.wait_while(&mut member.lock(), |stalled| *stalled == self.member);
        self.inner.write(batch)
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.inner.snapshot()
    }

    fn flush(&self) -> Result<()> {
        self.inner.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.inner.checkpoint(dir)
    }

    fn defragment(&self) -> Result<()> {
        self.inner.defragment()
    }

    fn sizes(&self) -> Result<Sizes> {
        self.inner.sizes()
    }
}

/// Commits `count` writes without callers, and waits until `stalled` knows that.
async fn commit(leader: &Handle, stalled: &Handle, count: u64) {
    let request = Request::Put(PutRequest {
        key: "load".into(),
        ..Default::default()
    });
    let entry = Command::new(0, request).encode();
    let goal = stalled.raft().committed() + count;
    leader.raft().propose(vec![entry; count as usize]).unwrap();
    eventually("the commit", async || stalled.raft().committed() >= goal).await;
}

/// Returns whether a write is rejected before it is proposed.
async fn is_rejected(node: &Handle) -> bool {
    let result = tokio::time::timeout(Duration::ZERO, put(node, "probe", "")).await;
    result == Ok(Err(Rejection::TooManyRequests.into()))
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_leader_hands_over_and_rejects_writes_beyond_the_limits_until_it_recovers() {
    let stall = Arc::new(Stall::default());
    let cluster = Cluster::start_on(3, |_, resources| {
        let (open, stall) = (resources.open_store.clone(), stall.clone());
        let member = resources.bootstrap.member().0;
        resources.open_store = Arc::new(move |path| {
            let (inner, stall) = (open(path)?, stall.clone());
            Ok(Arc::new(StallingStore { inner, member, stall }))
        });
    })
    .await;
    let stalled = cluster.leader().await;
    let other = cluster.node(stalled.member_id().0 % 3 + 1);
    stall.set(stalled.member_id().0);
    put(other, "a", "1").await.unwrap();
    within(stalled.lag_watch().wait_for(|lags| *lags)).await.unwrap();

    // A long delay is not enough, if few entries wait.
    let limit = stalled.request_timeout() / 2;
    eventually("a long delay", async || stalled.raft().apply_delay() > limit).await;
    assert!(!stalled.is_leader());
    assert!(!is_rejected(&stalled).await);
    commit(other, &stalled, 5000).await;
    assert!(is_rejected(&stalled).await);
    put(other, "a", "2").await.unwrap();

    stall.set(0);
    within(stalled.lag_watch().wait_for(|lags| !*lags)).await.unwrap();
    assert_eq!(get(&stalled, "a").await, Ok(Some("2".into())));
    put(&stalled, "a", "3").await.unwrap();
}

//! The node as the supervisor of its history sees it.

use super::{Handle, WeakHandle};
use crate::Error;
use crate::lifecycle::lost_writes::{Support, report_lack_of_support};
use crate::state::failing_work::Work;
use async_trait::async_trait;
use model::{LogIndex, MemberId};
use mvcc::Read;
use raft_engine::ConfChange;
use startup::{Node, NodeView, Supervisor};
use std::ops::Bound;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use storage::ColumnFamily;

impl Handle {
    /// Lets a supervisor watch over the history of this member. Must be called once, within a tokio runtime.
    pub fn supervise(&self, supervisor: &Arc<Supervisor>) {
        self.members().set_supervisor(supervisor);
        supervisor.spawn(Arc::new(self.weak()));
    }
}

#[async_trait]
impl Node for WeakHandle {
    fn view(&self) -> Option<NodeView> {
        let handle = self.upgrade()?;
        let mut view = NodeView::new(handle.cluster());
        (view.lineage, view.term) = handle.node.state.lineage(handle.applied());
        view.revision = handle.header().revision;
        view.is_ready = pin!(handle.ready())
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready();
        view.has_leader = handle.leader().is_some();
        view.auth_revision = handle.auth().revision();
        view.clients = handle.maintenance().clients() as u64;
        view.time_of_day = handle.node.clock.time_of_day();
        Some(view)
    }

    async fn replayed(&self) -> bool {
        let Some(handle) = self.upgrade() else {
            return false;
        };
        handle
            .wait_applied(LogIndex(handle.raft().committed()))
            .await
            .is_ok()
    }

    async fn ready(&self) {
        if let Some(handle) = self.upgrade() {
            handle.ready().await;
        }
    }

    async fn stopped(&self) {
        if let Some(handle) = self.upgrade() {
            let _ = handle.stopped().await;
        }
    }

    async fn digest(&self) -> Result<u64, String> {
        let handle = self.upgrade().ok_or("the member is stopping")?;
        let view = handle.view();
        let digest = handle.node.blocking(move || digest(&view)).await;
        digest
            .and_then(|it| it.map_err(Error::from))
            .map_err(|error| error.to_string())
    }

    fn is_connected(&self, member: MemberId) -> bool {
        let connected = |handle: Handle| handle.node.resources.peers.connected_for(member);
        self.upgrade().and_then(connected).is_some()
    }

    fn set_founding(&self, id: u128) {
        if let Some(handle) = self.upgrade() {
            handle.set_founding(id);
        }
    }

    fn set_problem(&self, problem: Option<String>) {
        if let Some(handle) = self.upgrade() {
            handle.maintenance().set_divergence(problem);
        }
    }

    fn set_diverged(&self, members: usize, is_split_brain: bool) {
        if let Some(handle) = self.upgrade() {
            handle.maintenance().set_diverged_members(members, is_split_brain);
        }
    }

    fn report_marks(&self, failure: Option<String>) {
        if let Some(Handle { node }) = self.upgrade() {
            node.failing_work
                .record(Work::PromotionMark, failure, node.clock.now());
        }
    }

    async fn has_quorum(&self) -> bool {
        match self.upgrade() {
            Some(handle) => handle.read_barrier().await.is_ok(),
            None => false,
        }
    }

    fn meta_row(&self, key: &str) -> Option<Vec<u8>> {
        let row = self
            .upgrade()?
            .view()
            .snapshot()
            .get(ColumnFamily::Meta, key.as_bytes());
        Some(row.ok()??.to_vec())
    }

    async fn raise_revision(&self) {
        let Some(handle) = self.upgrade() else {
            return std::future::pending().await;
        };
        handle.ready().await;
        loop {
            let support = Support::ask(&handle.node).await;
            if support == Support::Lacking {
                return report_lack_of_support();
            }
            if let Some(record) = support.record(&handle.node)
                && handle
                    .members()
                    .propose_change(|id| ConfChange { id, ..record })
                    .await
                    .is_ok()
            {
                return;
            }
            tokio::time::sleep(handle.election_timeout()).await;
        }
    }

    fn campaign(&self) {
        if let Some(handle) = self.upgrade().filter(|handle| handle.leader().is_none()) {
            handle.raft().campaign();
        }
    }
}

/// Returns a checksum of the keys with their history, and one of the revisions, leases, users and roles.
fn digest(view: &mvcc::View) -> mvcc::Result<u64> {
    let revisions = [view.revision().0, view.compacted().0].map(i64::to_be_bytes);
    let mut rest = crc32c::crc32c(revisions.as_flattened());
    for family in [ColumnFamily::Lease, ColumnFamily::Auth] {
        let mut rows = view
            .snapshot()
            .scan(family, (Bound::Unbounded, Bound::Unbounded))?;
        while let Some((key, value)) = rows.next()? {
            rest = crc32c::crc32c_append(crc32c::crc32c_append(rest, key), value);
        }
    }
    Ok(u64::from(view.hash_kv()?.hash) << 32 | u64::from(rest))
}

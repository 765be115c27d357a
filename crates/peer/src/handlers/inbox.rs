//! The receiver of raft messages from other members.

use bytes::Bytes;
use model::{MemberId, Rejection};
use node::WeakHandle;
use raft_engine::StepError;
use std::path::{Path, PathBuf};

/// Receives raft messages, snapshots and delivery reports. Only [`Inbox::verify_snapshot`] may block.
pub trait Inbox: Send + Sync + 'static {
    /// Returns whether the member was removed from the cluster. Its messages and requests are then rejected with that reason.
    fn is_removed(&self, id: MemberId) -> bool;
    /// Steps messages whose sender was checked. Stops at the first one that is rejected and drops those after it.
    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError>;
    /// Compares the checksums of a snapshot that was received into `dir`.
    fn verify_snapshot(&self, dir: &Path) -> Result<(), String>;
    /// Installs a snapshot that was received, verified and synced to `dir`. Takes ownership of the directory.
    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError>;
    /// Reports that messages to the member were lost.
    fn report_unreachable(&self, id: MemberId);
    /// Reports that the process of the member seems to be gone.
    fn report_down(&self, _id: MemberId) {}
    /// Reports whether the snapshot sent to the member arrived.
    fn report_snapshot(&self, id: MemberId, ok: bool);
    /// Appends an entry without effect if this member is the leader.
    fn append_empty_entry(&self) {}
}

/// The inbox of a node.
pub struct NodeInbox {
    raft: raft_engine::Handle,
    node: WeakHandle,
}

impl NodeInbox {
    /// Creates the inbox, which does not keep the node alive.
    pub fn new(node: &node::Handle) -> NodeInbox {
        NodeInbox {
            raft: node.raft().clone(),
            node: node.weak(),
        }
    }
}

impl Inbox for NodeInbox {
    fn is_removed(&self, id: MemberId) -> bool {
        self.node
            .upgrade()
            .is_some_and(|node| node.cluster().is_removed(id))
    }

    fn verify_snapshot(&self, dir: &Path) -> Result<(), String> {
        let node = self.node.upgrade().ok_or(Rejection::Stopped.message())?;
        node.maintenance()
            .verify_received_snapshot(dir)
            .map_err(|error| error.to_string())
    }

    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        self.raft.step_all(messages)
    }

    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        self.raft.install_snapshot(message, dir)
    }

    fn report_unreachable(&self, id: MemberId) {
        self.raft.report_unreachable(id.0);
    }

    fn report_down(&self, id: MemberId) {
        self.raft.report_down(id.0);
    }

    fn report_snapshot(&self, id: MemberId, ok: bool) {
        self.raft.report_snapshot(id.0, ok);
    }

    fn append_empty_entry(&self) {
        self.raft.append_empty_entry();
    }
}

//! The receiver of raft messages from other members.

use bytes::Bytes;
use model::MemberId;
use raft_engine::StepError;
use std::path::PathBuf;

/// Receives raft messages and delivery reports; implemented by [`raft_engine::Handle`]. No method may block.
pub trait Inbox: Send + Sync + 'static {
    /// Steps messages whose sender was checked. Stops at the first one that is rejected and drops those after it.
    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError>;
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

impl Inbox for raft_engine::Handle {
    fn step_all(&self, messages: Vec<Bytes>) -> Result<(), StepError> {
        raft_engine::Handle::step_all(self, messages)
    }

    fn install_snapshot(&self, message: Bytes, dir: PathBuf) -> Result<(), StepError> {
        raft_engine::Handle::install_snapshot(self, message, dir)
    }

    fn report_unreachable(&self, id: MemberId) {
        raft_engine::Handle::report_unreachable(self, id.0);
    }

    fn report_down(&self, id: MemberId) {
        raft_engine::Handle::report_down(self, id.0);
    }

    fn report_snapshot(&self, id: MemberId, ok: bool) {
        raft_engine::Handle::report_snapshot(self, id.0, ok);
    }

    fn append_empty_entry(&self) {
        raft_engine::Handle::append_empty_entry(self);
    }
}

//! Handlers for messages and requests from other members.

use crate::{JoinRequest, JoinResponse, StoreRequest};
use bytes::Bytes;
use distributed_tracing::TracedRequest;
use model::pb::etcdserverpb as pb;
use model::pb::quorate::console::v1::MemberStatus;
use model::{MemberId, Rejection};
use raft_engine::{Checkpoint, StepError};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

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

/// Handles requests from other members. Implemented by the node.
#[tonic::async_trait]
pub trait Requests: Send + Sync + 'static {
    /// Renews leases in order. Stops before one that must wait or cannot be renewed, unless it is the first. Requires
    /// that this member is the leader.
    async fn keep_alives(&self, ids: Vec<i64>) -> Result<Vec<i64>, Rejection>;

    /// Returns the remaining time to live of a lease. Requires that this member is the leader.
    async fn time_to_live(
        &self,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Rejection>;

    /// Receives the remaining times of leases from the leader of `term`. Returns whether this member has used them.
    fn inherit_leases(
        &self,
        _term: u64,
        _leases: Vec<(model::LeaseId, std::time::Duration)>,
    ) -> Result<bool, Rejection> {
        Err(Rejection::NotLeader)
    }

    /// Promotes a learner to a voter. Requires that this member is the leader.
    async fn promote(
        &self,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Rejection>;

    /// Handles a request of automatic member replacement.
    async fn join(&self, _request: JoinRequest) -> JoinResponse {
        JoinResponse::NotLeader
    }

    /// Returns the hash of this member's keys at a revision.
    async fn hash_kv(&self, request: pb::HashKvRequest) -> Result<pb::HashKvResponse, Rejection>;

    /// Compares the checksums of a snapshot that was received into `dir`, before raft gets it. May block.
    fn verify_snapshot(&self, _dir: &Path) -> Result<(), String> {
        Ok(())
    }

    /// Returns a verified copy of the store for a member that repairs itself, or the reason why there is none.
    async fn store_for_repair(&self, _request: StoreRequest) -> Result<Checkpoint, String> {
        Err("this member supplies no stores".to_owned())
    }

    /// Like [`Requests::store_for_repair`], for a member that has reported the name of its storage engine.
    async fn store_for_repair_on(
        &self,
        _engine: String,
        request: StoreRequest,
    ) -> Result<Checkpoint, String> {
        self.store_for_repair(request).await
    }

    /// Returns the storage engine of this member, if it is known.
    fn store_engine(&self) -> Option<StoreEngine> {
        None
    }

    /// Returns the state of this member, as the console shows it.
    fn status(&self) -> Result<MemberStatus, Rejection> {
        Err(Rejection::Stopped)
    }

    /// Receives traced requests that another member has proposed.
    fn add_announced_traces(&self, _requests: Vec<TracedRequest>) {}

    /// Returns the response to `GET /version`.
    fn versions(&self) -> Versions;

    /// Returns the newest format of the store that this member can read.
    fn store_format(&self) -> u8 {
        crate::http::STORE_FORMAT_WITHOUT_PATH
    }

    /// Returns the response to `GET /members`: the members as this one knows them.
    fn members(&self) -> Vec<pb::Member>;

    /// Returns whether the member was removed from the cluster. Its requests are then rejected with that reason.
    fn is_removed(&self, id: MemberId) -> bool;

    /// Returns the response to `GET /downgrade/enabled`.
    fn downgrade_enabled(&self) -> bool;

    /// Returns the response to `GET /health`.
    fn healthy(&self) -> bool;
}

/// The storage engine of a member.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreEngine {
    /// Its name; empty if it has none.
    pub name: String,
    /// Length of the longest key that it can store.
    pub key_bytes_max: u64,
}

/// Versions of a member, as in the response to `GET /version`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Versions {
    /// Version of etcd that the server is compatible with, e.g. `3.7.1`.
    #[serde(rename = "etcdserver")]
    pub server: String,
    /// Version of the cluster, or `not_decided`.
    #[serde(rename = "etcdcluster")]
    pub cluster: String,
    /// Version of the store, or `unknown`.
    #[serde(default)]
    pub storage: String,
    /// Quorate's own version; empty for etcd.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub quorate: String,
}

//! The handler for requests from other members, and the arguments and results that are not protobuf messages.

use distributed_tracing::TracedRequest;
use model::pb::etcdserverpb as pb;
use model::pb::quorate::attribution::v1::{Observations, ObservationsRequest};
use model::pb::quorate::console::v1::{MemberHealth, MemberStatus};
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{MemberId, Rejection};
use raft_engine::Checkpoint;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Format of the versions that do not serve `/quorate/store-format`.
pub(crate) const STORE_FORMAT_WITHOUT_PATH: u8 = 2;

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

    /// Handles a request of automatic member replacement. With `needs_proof`, only the successor of a member at that
    /// member's listed URLs may be admitted. The error says why the sender is rejected.
    async fn join(&self, _request: JoinRequest, _needs_proof: bool) -> Result<JoinResponse, String> {
        Ok(JoinResponse::NotLeader)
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

    /// Returns the problems of this member.
    fn health(&self) -> Result<MemberHealth, Rejection> {
        Err(Rejection::Stopped)
    }

    /// Returns what this member has seen of its clients.
    #[doc(hidden)]
    async fn observations(&self, _request: ObservationsRequest) -> Result<Observations, Rejection> {
        Err(Rejection::Stopped)
    }

    /// Lists this member's simple tokens.
    #[doc(hidden)]
    async fn tokens(&self, _request: TokensRequest) -> Result<TokensResponse, Rejection> {
        Ok(TokensResponse::default())
    }

    /// Receives traced requests that another member has proposed.
    fn add_announced_traces(&self, _requests: Vec<TracedRequest>) {}

    /// Returns the response to `GET /version`.
    fn versions(&self) -> Versions;

    /// Returns the names of the features that this member supports, and that would stop an earlier version.
    fn capabilities(&self) -> Option<Vec<String>> {
        None
    }

    /// Returns the quota for which this member would discard history, if it has `compact-when-full`.
    fn history_quota(&self) -> Option<u64> {
        None
    }

    /// Returns the newest format of the store that this member can read.
    fn store_format(&self) -> u8 {
        STORE_FORMAT_WITHOUT_PATH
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

/// A request of a new member. The sender repeats it until it is accepted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinRequest {
    /// A process with an empty data directory asks to become a learner.
    Admit {
        /// Its `--initial-cluster-token`.
        token: String,
        /// Its peer URLs.
        peer_urls: Vec<String>,
        /// Random number that it serves at these URLs, see [`serve_nonce`](crate::serve_nonce).
        nonce: u64,
    },
    /// The learner with this ID asks to become a voter.
    Promote(u64),
}

/// Response to a [`JoinRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JoinResponse {
    /// The sender is now the member with this ID.
    Accepted(u64),
    /// The request cannot be fulfilled now, for this reason.
    Wait(String),
    /// Another member decides.
    NotLeader,
}

/// The store that a member needs for its repair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoreRequest {
    /// The member.
    pub member: MemberId,
    /// Lowest applied index that the store may have.
    pub index_min: u64,
    /// Whether the store must contain an entry that is proposed after this request.
    pub needs_new_entry: bool,
}

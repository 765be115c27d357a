//! Requests and responses that are not protobuf messages.

use model::MemberId;
use serde::{Deserialize, Serialize};

/// The storage engine of a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
        /// Random number that it serves at these URLs, see [`serve_during_startup`](crate::serve_during_startup).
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

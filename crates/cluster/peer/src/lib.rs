//! Transport between members on the peer URLs: raft messages, snapshots and forwarded requests.
//!
//! This crate does not interpret raft messages, keys or certificates. Messages are bytes with a sender, and snapshots
//! are directories of files. Connections come from a [`Connector`] and from an accept loop, both of which may add TLS.
//!
//! [`Peers`] sends to the other members, and [`Peers::serve`] handles their connections. Received messages go to an
//! [`Inbox`], and forwarded requests of clients go to [`Requests`].

mod peers;

mod checksum;
mod clock_drift;
mod connection;
mod direct;
mod lease_handover;
mod liveness;
mod metrics;
mod outbox;
mod routes;
mod service;
mod snapshot;
mod traces;

mod etcd;
mod foundings;
mod http;
mod join;
mod probe;
mod removed;
mod serve;

mod error;
mod identity;
mod inbox;
mod net;

pub use error::Error;
pub use etcd::{EtcdProtocol, HttpBody};
pub use foundings::{Founding, founding_of};
pub use http::{ClusterMembers, members_from_json, members_of, members_to_json, version_of};
pub use identity::Identity;
pub use inbox::{Inbox, Requests, StoreEngine, Versions};
pub use join::{
    HeardClusters, JoinRequest, JoinResponse, clusters_heard_by, nonce_of, request_join, serve_empty,
    serve_lobby, serve_nonce,
};
pub use net::{BoxIo, Connector, IncomingConnection, Io, Plain, accept_tcp, connect_tcp, unix_path};
pub use outbox::Outbox;
pub use peers::{Options, Peers};
pub use probe::Prober;
pub use serve::ConnectionHandle;
pub use snapshot::fetch::{FetchError, StoreRequest, fetch_store, fetch_store_on};

/// Re-exported for implementations of [`Requests`].
pub use raft_engine::Checkpoint;

/// Re-exported for implementations of [`Requests`].
pub use tonic::async_trait;

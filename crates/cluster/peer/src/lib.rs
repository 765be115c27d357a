//! Transport between members on the peer URLs: raft messages, snapshots and forwarded requests.
//!
//! This crate does not interpret raft messages, keys or certificates. Messages are bytes with a sender, and snapshots
//! are directories of files. Connections come from a [`Connector`] and from an accept loop, both of which may add TLS.
//!
//! [`Peers`] sends to the other members, and [`Peers::serve`] handles their connections. Received messages go to an
//! [`Inbox`], and forwarded requests of clients go to [`Requests`].

mod calls;
mod checksum;
mod connection;
mod error;
mod handlers;
mod http;
mod identity;
mod metrics;
mod net;
mod peers;
mod server;
mod shared;
mod snapshot;

pub use connection::direct::socket::accepted_socket;
pub use connection::outbox::Outbox;
pub use error::Error;
pub use handlers::etcd::{EtcdProtocol, HttpBody};
pub use handlers::inbox::Inbox;
pub use handlers::requests::{JoinRequest, JoinResponse, Requests, StoreEngine, StoreRequest, Versions};
#[doc(hidden)]
pub use http::additions::LearnerAddition;
pub use http::foundings::{Founding, founding_of};
pub use http::join::{
    HeardClusters, clusters_heard_by, nonce_of, request_join, serve_empty, serve_lobby, serve_nonce,
};
pub use http::probe::Prober;
pub use http::{ClusterMembers, members_from_json, members_of, members_to_json, version_of};
pub use identity::Identity;
pub use net::{BoxIo, Connector, IncomingConnection, Io, Plain, accept_tcp, connect_tcp, unix_path};
pub use peers::{Options, Peers};
pub use server::connection_handle::ConnectionHandle;
pub use snapshot::fetch::{FetchError, fetch_store, fetch_store_on};

/// Re-exported for implementations of [`Requests`].
pub use raft_engine::Checkpoint;

/// Re-exported for implementations of [`Requests`].
pub use tonic::async_trait;

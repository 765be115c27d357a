//! etcd's client API in front of a [`node::Handle`]: gRPC, the JSON gateway and the other HTTP endpoints, on any number
//! of listeners. Contains the wire protocols and the access checks. Does not depend on raft or storage: each handler
//! translates a request to one or two calls of the node.
//!
//! Connections are distributed over a few threads, each with its own runtime ([`Options::rpc_threads`]). A connection,
//! its streams and its requests stay on one thread.
//!
//! Start with [`serve()`]. The directory `services` has one file per gRPC service, and `json` converts the same calls
//! from JSON. All memory that clients cause is counted in [`admission::memory`].

mod accounting;
mod backpressure;
mod call;
mod caller;
mod error;
mod http;
mod http_message;
mod json;
mod messages;
mod metrics;
mod options;
mod quorum_loss;
mod route;
mod rpc_thread;
mod serve;
mod serve_service;
mod services;
mod shared;
mod slow_requests;
mod socket;
mod status;
mod transport;

pub use admission::client_limits;
pub use audit;
pub use console::{Descriptors, pb::MemberStatus};
pub use error::Error;
pub use json::requests as json_requests;
pub use options::{
    Backup, ConsoleOptions, Options, SnapshotWriter, StatusExchange, StatusSource, WriteBackup,
};
pub use serve::serve;
pub use serve_service::serve_service;
pub use socket::{Accept, AllowedProtocols, Listener, Secure, Socket, Stream, TlsConnection};
pub use status::{rejected, status};
pub use transport::preface_timeout::PrefaceTimeout;

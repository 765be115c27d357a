//! Client for etcd's API: several endpoints, safe retries, token renewal, watches that resume, lease keep-alives, and
//! the lock and election recipes of etcd's own client.
//!
//! Does not depend on the server. Stored values arrive as encoded bytes, see [`kv`].

mod call;
mod connection;
mod election;
mod error;
mod http1;
pub mod kv;
mod lease;
mod mutex;
mod options;
mod pool;
mod session;
mod tls;
mod unary;
mod watch;

pub use crate::lease::KeepAlive;
pub use crate::tls::tls_config;
pub use call::{Client, is_unprocessed};
pub use connection::open_channel;
pub use election::{Election, Observer};
pub use error::{Error, Result, Unreachable};
pub use http1::{http_request, metrics};
pub use mutex::Mutex;
pub use options::{Endpoint, Options, Tls};
pub use pool::{ChannelPool, PooledChannel};
pub use session::Session;
pub use watch::Watcher;

/// Descriptors of all messages, as a serialized `FileDescriptorSet`.
pub use api::DESCRIPTORS;
/// The messages of the API.
pub use model::pb;

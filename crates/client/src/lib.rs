//! Client for etcd's API: several endpoints, safe retries, token renewal, watches that resume, lease keep-alives, and
//! the lock and election recipes of etcd's own client.
//!
//! Does not depend on the server. Stored values arrive as encoded bytes, see [`kv`].

mod call;
mod connection;
mod election;
mod error;
mod failover;
mod failure;
mod http1;
pub mod kv;
mod lease;
mod link;
mod member_samples;
mod mutex;
mod options;
mod pool;
mod progress;
mod queue;
mod session;
mod tls;
mod unary;
mod watch;

pub use crate::lease::{KeepAlive, Lapse};
pub use crate::tls::tls_config;
pub use call::{Client, outlast_outage};
pub use connection::open_channel;
pub use election::{Election, Observer};
pub use error::{Error, Result, Unreachable};
pub use failover::{Failover, Retry};
pub use failure::{is_leaderless, is_resumable, is_unprocessed};
pub use http1::{http_request, metrics};
pub use link::Link;
pub use mutex::Mutex;
pub use options::{Endpoint, Options, Tls};
pub use pool::{ChannelPool, PooledChannel};
pub use progress::ProgressCheck;
pub use session::Session;
pub use watch::Watcher;

/// Descriptors of all messages, as a serialized `FileDescriptorSet`.
pub use api::DESCRIPTORS;
/// Whether a write has changed anything.
pub use api::outcome::Outcome;
/// The messages of the API.
pub use model::pb;

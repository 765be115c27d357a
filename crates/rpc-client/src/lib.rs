#![doc = include_str!("../README.md")]

mod background;
mod bugs;
mod call;
mod clock;
mod connection_failure;
#[cfg(feature = "discovery")]
pub mod discovery;
mod duplex;
mod error;
pub mod kv;
mod lease;
mod login;
mod options;
mod overview;
mod recipes;
mod retries;
mod transport;
mod unary;
mod watch;

pub use crate::lease::KeepAlive;
pub use crate::lease::waiter::Lapse;
pub use crate::transport::tls::tls_config;
pub use call::{Client, outlast_outage};
pub use connection_failure::ConnectionFailure;
pub use error::{Error, Result, Unreachable};
pub use options::{Endpoint, Options, Tls};
pub use recipes::election::{Election, Observer};
pub use recipes::mutex::Mutex;
pub use recipes::session::Session;
pub use transport::connection::open_channel;
pub use transport::failover::{Failover, Retry};
#[cfg(test)]
pub(crate) use transport::failure::is_unprocessed;
pub use transport::failure::{is_leaderless, is_resumable};
pub(crate) use transport::http1::http_request;
pub use transport::http1::metrics;
pub use transport::link::Link;
pub use transport::pool::{ChannelPool, PooledChannel};
pub use watch::Watcher;
pub use watch::progress::ProgressCheck;
pub use {clock::Moment, retries::Lane, transport::link::Route, watch::queue::Notice};
pub use {recipes::queue::Holder, watch::continuity::Continuity};

/// Descriptors of all messages, as a serialized `FileDescriptorSet`.
pub use api::DESCRIPTORS;
/// Whether a write has changed anything.
pub use api::outcome::Outcome;
/// The messages of the API.
pub use model::pb;

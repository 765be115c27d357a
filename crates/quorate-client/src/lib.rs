#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod cache;
mod config;
mod connection;
mod environment;
mod error;
mod finalizer;
mod key_value;
mod keys;
mod lock;
mod registration;
mod retry;
mod revocation;
mod updates;
mod watch;

pub use cache::snapshot::Snapshot;
pub use cache::{Cache, Change, Staleness};
pub use config::Config;
pub use connection::Client;
pub use error::{Error, Result};
pub use key_value::{Event, KeyValue};
pub use lock::LockGuard;
pub use registration::{Registration, RegistrationState};
pub use rpc_client::{Options, Tls};
pub use updates::Updates;

/// The whole of etcd's API, with its protobuf messages. See [`Client::raw`].
pub mod raw {
    pub use model::Rejection;
    pub use model::pb::{authpb, etcdserverpb, mvccpb};
    pub use rpc_client::{Client, Error, Watcher, kv};
}

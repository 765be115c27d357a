//! Assembles a member from the other crates, and starts and stops it. This is the only crate that chooses
//! implementations.
//!
//! The server program calls [`run::run`]. Other programs and tests use [`Member`], with etcd's flags and any storage
//! engine that implements [`storage::Backend`]:
//!
//! ```no_run
#![doc = include_str!("../examples/embedded.rs")]
//! ```
//!
//! The features `rocksdb` and `fjall` add the engines that `--storage-backend` selects for [`Member::start`].

mod certificate_metrics;
pub mod check;
mod continuous_backup;
mod data_dir;
pub mod discover;
mod embedded;
mod environment;
mod etcd_database;
pub mod fd_budget;
mod go_metrics;
mod host;
mod key_limit;
pub mod listen;
mod listeners;
mod log_metrics;
pub mod metrics;
mod mixed_cluster;
pub mod notify;
pub mod occupancy;
mod options;
mod peer_bridge;
mod peer_urls;
mod port;
mod repairs;
mod replacement;
pub mod run;
mod running;
pub mod signal;
mod store;
pub mod system_memory;
mod tls_sockets;
mod traces;

pub use config::Config;
pub use embedded::{Member, configure};
pub use node::StoreOpener;

pub use gateway::record_log_message;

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

pub mod check;
mod cluster;
mod data;
mod embedded;
mod environment;
pub mod metrics;
mod options;
mod process;
pub mod run;
mod running;
mod sockets;
mod traces;

pub use cluster::discover;
pub use config::Config;
pub use embedded::{Member, configure};
pub use node::StoreOpener;
pub use process::{fd_budget, notify, occupancy, signal, system_memory};
pub use sockets::listen;

pub use gateway::record_log_message;

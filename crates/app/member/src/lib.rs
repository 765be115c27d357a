//! Assembles a member from the other crates, and starts and stops it.

mod auto_join;
mod bootstrap;
mod certificate_metrics;
mod continuous_backup;
mod data_dir;
pub mod discover;
mod etcd_database;
mod fd_budget;
mod foundings;
mod go_metrics;
mod identity;
pub mod listen;
mod listeners;
pub mod metrics;
mod mixed_cluster;
pub mod notify;
pub mod occupancy;
mod peer_bridge;
mod port;
mod replacement;
mod restore_on_start;
pub mod run;
pub mod signal;
mod store;
mod system_memory;
mod tls_sockets;
mod traces;

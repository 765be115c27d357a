//! The server: reads the configuration, assembles a member from the other crates, and runs it. This is the only crate
//! that chooses implementations. It contains no logic of the distributed system.
//!
//! `main.rs` parses the command line, and [`run::run`] starts a member. To add a setting, begin with the table of flags
//! in `flag/table.rs`.

pub mod command_line;
pub mod commands;
mod completion;
mod help;
mod manual;
pub mod run;
mod suggest;
mod system_memory;

mod audit_otlp;
mod audit_settings;
pub mod config;
mod config_file;
pub mod feature;
pub mod flag;
mod limit_settings;
pub mod settings;
pub mod value;

pub mod gateway_command;
pub mod grpc_proxy_command;
mod tcp_proxy;

pub mod address;
pub mod listen;
mod listeners;
pub mod tls_config;
mod tls_sockets;
mod trace_settings;
mod traces;

mod auto_join;
mod bootstrap;
mod certificate_metrics;
mod continuous_backup;
mod data_dir;
pub mod dev;
pub mod discover;
mod etcd_database;
mod fd_budget;
mod foundings;
mod go_metrics;
mod identity;
pub mod logging;
mod metrics;
mod mixed_cluster;
mod notify;
pub mod occupancy;
mod peer_bridge;
mod port;
mod quotas;
#[cfg(test)]
mod reference;
mod replacement;
mod restore_on_start;
pub mod rotation;
pub mod signal;
mod store;

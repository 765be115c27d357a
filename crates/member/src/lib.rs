#![doc = include_str!("../README.md")]
//!
//! This crate assembles a member from the others. The server program calls [`run::run`].

pub mod check;
mod cluster;
pub mod container;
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
pub(crate) use cluster::founders::possible_members;
pub(crate) use data::store::pending_conversion;
pub use embedded::{Config, Member, configure, configure_with, enable_import_previews};
pub use node::StoreOpener;
pub use process::{fd_budget, notify, occupancy, signal, system_memory};
pub use sockets::listen;

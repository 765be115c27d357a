//! Commands that read, write and watch keys.

pub mod compact;
pub mod delete;
pub(super) mod delete_batches;
pub mod get;
pub mod put;
pub mod txn;
pub mod watch;
pub mod watch_args;

//! Commands that read, write and watch keys.

pub(crate) mod compact;
pub(crate) mod delete;
pub(super) mod delete_batches;
pub(crate) mod get;
pub(crate) mod put;
pub mod txn;
pub(crate) mod watch;
pub(crate) mod watch_args;

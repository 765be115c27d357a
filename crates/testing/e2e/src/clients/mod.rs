//! Clients that use a cluster during a test, and check what they get.

pub(crate) mod healthy_client;
pub(crate) mod registers;
pub(crate) mod resuming_watch;
pub(crate) mod steady_client;
pub(crate) mod watchers;
pub(crate) mod writer;

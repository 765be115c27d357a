//! Clients that use a cluster during a test, and check what they get.

pub mod healthy_client;
pub mod registers;
pub mod resuming_watch;
pub mod steady_client;
pub mod watchers;
pub mod writer;

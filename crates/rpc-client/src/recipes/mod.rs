//! Locks and elections, with the same keys as etcd's own client, and the sessions that hold them.

mod claims;
pub mod election;
pub mod mutex;
pub mod queue;
pub mod session;

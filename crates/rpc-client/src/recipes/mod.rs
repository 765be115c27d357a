//! Locks and elections, with the same keys as etcd's own client, and the sessions that hold them.

mod claims;
pub(crate) mod election;
pub(crate) mod mutex;
pub(crate) mod queue;
pub(crate) mod session;

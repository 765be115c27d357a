//! Methods whose messages the proxy must understand.

pub(crate) mod kv;
pub(crate) mod leases;
pub(crate) mod members;
pub(crate) mod queues;

//! Methods whose messages the proxy must understand.

pub mod kv;
pub mod leases;
pub mod members;
pub(crate) mod queues;

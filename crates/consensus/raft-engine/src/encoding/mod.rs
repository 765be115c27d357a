//! The bytes of messages and of configuration changes, which are those of etcd.

pub mod change;
pub mod configuration;
pub mod message;
pub mod wire;

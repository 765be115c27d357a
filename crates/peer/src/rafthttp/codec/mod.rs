//! The formats of etcd's protocol and the translation of messages, without I/O.

pub mod guard;
pub mod headers;
pub mod message;
pub mod read_context;
pub(crate) mod reasons;
pub mod snapshot_body;
pub mod stream;
pub mod translate;

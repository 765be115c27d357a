//! The listener on the peer URLs, and the gRPC service on it.

pub(crate) mod access;
pub(crate) mod connection_handle;
pub(crate) mod listener;
mod removed;
mod router;
pub(crate) mod service;

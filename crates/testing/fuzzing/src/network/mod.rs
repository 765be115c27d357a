//! Targets for the bytes that clients, members and other servers send.

pub(crate) mod apply;
pub(crate) mod dns;
pub(crate) mod http;
pub(crate) mod http2;
pub(crate) mod json;
pub(crate) mod peer;
pub(crate) mod raft;
pub(crate) mod rafthttp;
pub(crate) mod requests;
pub(crate) mod responses;

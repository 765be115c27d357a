//! Call handling: everything that happens to each call, whatever its method.

mod admit;
mod authorize;
mod call_trace;
pub(crate) mod client_version;
pub(crate) mod connection;
mod guard;
pub(crate) mod kv_calls;
mod kv_responses;
pub(crate) mod mobility;
mod recheck;
pub(crate) mod response_body;
pub(crate) mod rpc;
mod termination;
mod waiting_reads;

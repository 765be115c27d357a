//! Call handling: everything that happens to each call, whatever its method.

mod admit;
mod attempt;
mod authorize;
mod call_trace;
pub(crate) mod client_version;
pub(crate) mod connection;
pub(crate) mod failover;
mod guard;
pub(crate) mod kv_calls;
mod kv_responses;
mod recheck;
pub(crate) mod response_body;
pub(crate) mod rpc;
mod termination;
mod waiting_reads;

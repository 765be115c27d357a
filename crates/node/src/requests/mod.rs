//! A request on its way to the raft engine, and its result on the way back to the caller.

pub(crate) mod caller;
pub(crate) mod completion;
mod forwarding;
mod old_etcd;
pub(crate) mod own;
pub(crate) mod patience;
pub(crate) mod pending;
mod rpc_thread;
pub(crate) mod stats;
mod submit;
pub(crate) mod traces;
pub(crate) mod waiter;

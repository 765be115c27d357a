//! The state of a node, in three layers: `shared` exists before the raft engine starts, `core` adds the engine, and `inner`
//! adds the state of the parts. A part gets the core and its own state, but never the whole.

pub(crate) mod core;
pub(crate) mod events;
pub(crate) mod failing_work;
pub(crate) mod fitness;
pub(crate) mod inner;
mod latch;
mod leader_lease;
mod leadership;
pub(crate) mod role;
pub(crate) mod shared;

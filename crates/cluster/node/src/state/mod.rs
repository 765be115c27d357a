//! The state that all parts of a node use: `shared` exists before the raft engine starts, and `inner` adds the engine.

mod divergence;
pub(crate) mod events;
pub(crate) mod failing_work;
pub(crate) mod fitness;
pub(crate) mod inner;
mod latch;
mod leadership;
pub(crate) mod loss;
pub(crate) mod password_checks;
mod password_queue;
pub(crate) mod shared;

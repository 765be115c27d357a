//! The parts that the raft engine calls: the state machine with its effects, and the observer.

pub(crate) mod early_commits;
pub(crate) mod effects;
pub(crate) mod observer;
pub(crate) mod state_machine;

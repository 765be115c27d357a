//! Helpers that the tests of several crates share.

pub mod golden;
pub mod process;
pub mod linearizability;

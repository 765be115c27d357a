//! Helpers that the tests of several crates share.

pub mod golden;
pub mod linearizability;
pub mod process;

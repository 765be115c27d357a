//! Small helpers that several crates need and the standard library lacks. Depends on nothing.

pub mod fs;
pub mod go_duration;
mod random;
pub mod varint;

pub use random::{SplitMix64, mix};

//! The list of storage engines that a program can use.
//!
//! `quorate` and `quorateutl` are given one [`Engines`] at their start, and pass it on as a value. Only `built_in.rs` knows
//! the engines by name. All other code asks an `Engine` what it can do, and its open store for its limits.

mod added;
mod built_in;
mod engine;
mod list;
#[cfg(test)]
mod tests;

pub use built_in::{BUILT_IN_NAMES, DEFAULT_NAME};
pub use engine::{Engine, MemoryShares, Missing, OpenFn, OpenOptions};
pub use list::{Engines, NameError};

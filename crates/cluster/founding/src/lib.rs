//! The founding ID. The code is in [`startup::founding`]; this crate keeps its released paths.

pub use startup::founding::*;

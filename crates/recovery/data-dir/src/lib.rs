//! Ownership of a data directory. The code is in [`startup::data_dir`]; this crate keeps its released paths.

pub use startup::data_dir::*;

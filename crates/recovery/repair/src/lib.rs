//! Repair of a corrupt store or log. The code is in [`startup::repair`]; this crate keeps its released paths.

pub use startup::repair::*;

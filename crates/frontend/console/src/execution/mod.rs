//! Runs a query in slices, within the limits of its host on memory and time.

pub mod budget;
pub mod query;
pub mod reader;
pub mod source;

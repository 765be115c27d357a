//! Queries on a store with known contents. Every query must have the same result whatever the size of its parts.

mod attribution;
mod budget;
mod changes;
mod search;
mod support;
mod tree;

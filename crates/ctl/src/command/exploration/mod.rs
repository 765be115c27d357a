//! Commands that explore keys and their history through the console service.

pub mod diff;
pub(crate) mod du;
pub mod history;
pub mod search;
pub mod tree;

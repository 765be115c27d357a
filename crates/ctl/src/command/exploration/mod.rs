//! Commands that explore keys and their history through the console service.

pub(crate) mod diff;
pub(crate) mod du;
pub(crate) mod history;
pub(crate) mod search;
pub(crate) mod tree;

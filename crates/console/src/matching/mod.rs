//! Finds a text or a pattern in a value, and shows where it is.

pub(crate) mod automaton;
pub(crate) mod excerpt;
pub(crate) mod leaves;
pub(crate) mod matcher;

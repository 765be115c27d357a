//! Finds a text or a pattern in a value, and shows where it is.

pub mod automaton;
pub mod excerpt;
pub mod leaves;
pub mod matcher;

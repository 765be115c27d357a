//! Linearizability checker for registers with compare-and-swap.
//!
//! A history is linearizable if its operations could have taken effect one after the other, each between its call and
//! its response.
//!
//! Uses the search of Wing and Gong with Lowe's cache of configurations. Checks each key separately, because a history
//! is linearizable if and only if the history of each key is. Times are plain numbers; the caller takes all of them
//! from one clock.

mod check;
mod operation;

pub use check::{Verdict, check, check_key};
pub use operation::{Call, Operation, Response};

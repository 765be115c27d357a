//! The decisions of a start, without I/O: one function from the facts to the next step.

mod empty;
mod facts;
mod found;
mod hints;
mod join;
pub(crate) mod replica;
mod step;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use facts::{Directory, Empty, Facts, Stored};
pub(crate) use hints::find_hints;
pub(crate) use step::{Entry, HELD_BACK, Step};

use crate::Settings;

/// Decides the next step. The caller carries it out, adds the result to the facts, and asks again.
pub(crate) fn next_step(settings: &Settings, facts: &Facts) -> Step {
    match &facts.directory {
        Directory::Damaged => Step::Repair,
        Directory::Stored(stored) => stored::decide(settings, facts, stored),
        Directory::Empty(empty) => empty::decide(settings, facts, empty),
    }
}

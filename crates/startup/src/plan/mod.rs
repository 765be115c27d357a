//! The decisions of a start, without I/O: one function from the facts to the next step.
//!
//! Some of these decisions need explaining:
//!
//! - **A member without data listens first.** The first member of a grown cluster knows no other addresses, but the others
//!   call it every 0.4 seconds. This adds 0.7 seconds to every first start. The member saves the addresses that it learns,
//!   because the calls stop once the operator removes it.
//! - **A member ID only counts as unused if there are enough witnesses.** Members record each peer's data directory before
//!   they exchange Raft messages with it. The leader is therefore a sufficient witness, and so is a set of members that
//!   overlaps every quorum that the ID could have been part of, or a member that has found the address vacant ever since it
//!   last had a leader. Otherwise, the operator has to vouch for the ID.
//! - **Only the flags distinguish a lost disk from a new cluster,** because an empty member has nothing else. With a
//!   different token or different names, it only waits for a cluster that has a leader and is using its addresses
//!   (`history/objection.rs`).
//! - **Restore on start waits for the voters named in the backup,** because only they can have newer data.

mod empty;
mod facts;
mod force;
mod found;
mod hints;
mod join;
pub(crate) mod replica;
mod step;
mod stored;
#[cfg(test)]
mod tests;

pub(crate) use facts::{Directory, Empty, Facts, Stored};
pub(crate) use force::FORCE_AGAIN;
pub use force::ForceFlagBug;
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

//! Keeps members with different histories apart, and decides whether one of them yields.
//!
//! Members send each other a [`Profile`]. A member exchanges Raft messages only with processes whose profile it has seen,
//! and which do not have another history (`gate`). That protects the data. Clients can still reach two histories at the
//! addresses of one cluster. With proof that one has replaced the other, that other one stops, and keeps its data
//! (`conflict`). Otherwise both report it (`rivals`), until an operator keeps one (`choice`).

mod absences;
mod choice;
mod conflict;
mod contacts;
mod file;
mod gate;
mod guard;
mod messages;
mod objection;
#[cfg(test)]
mod pairs;
mod profile;
pub(crate) mod promotion;
mod rivals;
mod witness;

pub(crate) use absences::Absences;
pub(crate) use conflict::{Conflict, judge, refuses_force};
pub(crate) use contacts::Problem;
pub use file::has_had_quorum_with;
pub(crate) use file::{Descent, History, listed_digest, load, load_hints, store, store_hints};
pub(crate) use gate::Gate;
pub(crate) use guard::{Guard, Target};
pub(crate) use messages::keep_command;
pub(crate) use objection::{Founders, Objection, token_digest};
pub use profile::Profile;
pub(crate) use profile::{Origin, overlap, unnamed};
pub use promotion::Promotion;
pub(crate) use rivals::{Kept, Superseded};
pub use rivals::{Rivals, Side, keep_history};
pub(crate) use witness::{RoundTrip, examine};

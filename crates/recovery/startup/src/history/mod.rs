//! Keeps members with different histories apart, and decides which of two histories yields.
//!
//! Members send each other a [`Profile`]. A member exchanges Raft messages only with processes whose profile it has seen,
//! and which do not have another history (`gate`). That protects the data. But two clusters that clients reach at the same
//! addresses must not both acknowledge writes, so one of them also stops, and keeps its data (`conflict`).

mod conflict;
mod file;
mod gate;
mod guard;
mod profile;
pub(crate) mod promotion;

pub(crate) use conflict::{Conflict, judge, refuses_force};
pub(crate) use file::{History, Superseded, load_hints, store_hints};
pub(crate) use gate::Gate;
pub(crate) use guard::{Guard, Target};
pub use profile::Profile;
pub(crate) use profile::{Origin, overlap, unnamed};
pub use promotion::Promotion;

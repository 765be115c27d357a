//! The speed of the members' disks and state machines, and what follows from it.

pub(super) mod apply_lag;
mod handover;
mod lagging;
pub(crate) mod monitor;
mod reports;
pub(crate) mod speed;

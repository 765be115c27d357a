//! The speed of the members' disks and state machines, and what follows from it.

pub mod apply_lag;
mod handover;
mod lagging;
pub mod monitor;
mod reports;
pub mod speed;

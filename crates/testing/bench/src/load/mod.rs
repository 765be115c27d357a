//! Runs a load: its phases, its pace, and the compactions beside it.

pub(crate) mod compactor;
pub(crate) mod pace;
pub(crate) mod phase_clock;
pub(crate) mod progress;
pub(crate) mod runner;

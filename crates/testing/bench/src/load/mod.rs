//! Runs a load: its phases, its pace, and the compactions beside it.

pub mod compactor;
pub mod pace;
pub mod phase_clock;
pub mod progress;
pub mod runner;

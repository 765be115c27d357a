//! Deterministic simulation of a whole cluster in one thread.
//!
//! Runs the product's raft engine, log, state machine, leases, watch hub and membership on simulated clocks, disks and
//! networks. Injects faults, runs clients, and checks every response against a reference model.
//!
//! A member starts through [`startup::start`], and is a [`node::Handle`] without threads. Not simulated: gRPC and TLS, the
//! on-disk storage engines (the store is in memory), and the transfer of snapshot files.
//!
//! The same seed gives the same run, event for event. A violation is reported with the events that led to it.
//!
//! README.md says how to run the simulator, and lists its faults and checks.

mod call;
mod clients;
mod config;
mod crashes;
mod host;
mod operator;
mod oracle;
mod parallel;
mod plot;
mod run;
#[cfg(feature = "bugs")]
mod seeded_bugs;
mod simulation;
mod totals;
mod trace;
mod world;

pub use config::{FaultKinds, SimConfig};
pub use crashes::crash_points;
pub use host::crashes::Crash;
pub use host::journal::Loss;
pub use oracle::Violation;
pub use parallel::{run_seeds, threads};
pub use plot::{Damage, Part, Plot, Scenario, Stress};
pub use run::{Failure, Report, crash_after_each_step, plot_of, run_seed};
#[cfg(feature = "bugs")]
pub use seeded_bugs::Bug;
pub use totals::Totals;
pub use world::time::{Nanos, SECOND};

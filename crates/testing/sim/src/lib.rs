//! Deterministic simulation of a whole cluster in one thread.
//!
//! Runs the product's raft engine, log, state machine, leases, watch hub and membership on simulated clocks, disks and
//! networks. Injects faults, runs clients, and checks every response against a reference model.
//!
//! A member is a [`node::Handle`] without threads; no product code is replaced. Not simulated: gRPC and TLS, the
//! on-disk storage engines (the store is in memory), and the transfer of snapshot files.
//!
//! The same seed gives the same run, event for event. A violation is reported with the events that led to it.

mod call;
mod clients;
mod config;
mod crashes;
mod operator;
mod oracle;
mod parallel;
mod run;
mod scenario;
#[cfg(feature = "bugs")]
mod seeded_bugs;
mod simulation;
mod totals;
mod trace;
mod world;

pub use config::{FaultKinds, SimConfig};
pub use crashes::{CrashReport, crash_points};
pub use operator::{Crash, Focus, Loss, OperatorReport, run_with_operator};
pub use oracle::Violation;
pub use parallel::{run_seeds, threads};
pub use run::{Failure, Report, run_seed};
pub use scenario::{Part, Scenario};
#[cfg(feature = "bugs")]
pub use seeded_bugs::{BugHuntResult, find_seeded_bug};
pub use simulation::repairs::{
    Overlap, RepairReport, run_with_copies, run_with_damage, run_with_old_stores, run_with_overlap,
};
pub use totals::Totals;
pub use world::time::{Nanos, SECOND};

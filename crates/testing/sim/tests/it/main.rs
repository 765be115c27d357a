//! Tests of the simulator, and the seeds that every change must pass.

mod crash_points;
mod failover;
mod leases;
mod operator;
#[cfg(feature = "bugs")]
mod seeded_bugs;
mod seeds;

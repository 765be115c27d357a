//! Tests of the simulator, and the seeds that every change must pass.

mod crash_points;
mod delays;
mod failover;
mod leases;
mod operator;
mod repairs;
mod round_trips;
#[cfg(feature = "bugs")]
mod seeded_bugs;
mod seeds;
mod sites;
mod slow_disks;

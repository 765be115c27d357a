//! Tests of raft-engine's public interface: scripts for the core, a simulated cluster, and whole engines with threads.

mod abandoned;
mod bad_disks;
mod changes;
mod cluster;
mod commit_notices;
mod elections;
mod engine;
mod failover;
mod gate;
mod hostile;
mod machines;
mod restarts;
mod scripts;
mod simulation;
mod terms;
mod withdrawn;

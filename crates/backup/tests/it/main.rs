//! Tests of the archive without a cluster.

mod catalog;
mod faulty;
mod pruning;
mod uploads;
mod restore;

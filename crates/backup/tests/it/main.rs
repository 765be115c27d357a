//! Tests of the archive without a cluster.

mod catalog;
mod faulty;
mod pruning;
mod restore;
mod uploads;

//! Tests of the archive without a cluster.

mod catalog;
mod faulty;
mod pruning;
mod schedule;
mod uploads;

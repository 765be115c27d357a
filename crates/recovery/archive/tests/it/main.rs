//! Tests of the archive without a cluster.

#![allow(deprecated, reason = "released items must keep working")]

mod catalog;
mod faulty;
mod pruning;
mod schedule;
mod uploads;

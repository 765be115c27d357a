//! Tests of the archive without a cluster.

mod catalog;
mod faulty;
mod pruning;
#[allow(deprecated, reason = "the released schedule must keep working")]
mod schedule;
mod uploads;

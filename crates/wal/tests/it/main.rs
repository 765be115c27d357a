//! Tests of the log's public interface.

mod contract;
mod corruption;
mod crash;
mod crash_points;
mod etcd;
mod faults;
mod last64k;
mod lifecycle;
mod lost_tail;
mod reader;
mod retention;
mod tail;
mod trace;
mod util;
mod verify;

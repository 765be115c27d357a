//! Compares Quorate with etcd and with its own releases.

pub mod compatibility;
pub mod differential;
pub mod log_diff;
pub mod start_diff;

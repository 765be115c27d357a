//! Workloads with leases.

pub mod expiry;
pub mod grant;
pub mod keep_alive;
pub mod lock;

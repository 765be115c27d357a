//! Workloads with leases.

pub(super) mod expiry;
pub(super) mod grant;
pub(super) mod keep_alive;
pub(super) mod lock;

//! The process around a member: its limits, its signals, the service manager, and further members in it.

pub mod fd_budget;
pub(crate) mod host;
pub mod notify;
pub mod occupancy;
pub mod signal;
pub mod system_memory;

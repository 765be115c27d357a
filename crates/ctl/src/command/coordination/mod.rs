//! Commands for leases, locks and elections.

pub mod elect;
mod job;
pub mod lease;
pub mod lock;
mod lock_loss;
pub(crate) mod locks;
pub(crate) mod register;
pub(crate) mod services;

//! Commands for leases, locks and elections.

pub mod elect;
pub mod lease;
pub mod lock;
mod lock_loss;
pub(crate) mod locks;
pub(crate) mod register;
pub(crate) mod services;
mod turn;

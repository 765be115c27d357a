//! Commands for leases, locks and elections.

pub(crate) mod elect;
pub(crate) mod lease;
pub(crate) mod lock;
mod lock_loss;
pub(crate) mod locks;
pub(crate) mod register;
pub(crate) mod services;
mod turn;

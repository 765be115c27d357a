//! Elections and leadership transfers.

pub mod lost_tail;
pub mod role;
pub mod suspicion;
pub mod transfer;

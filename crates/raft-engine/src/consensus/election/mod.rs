//! Elections and leadership transfers.

pub(crate) mod lost_tail;
pub(super) mod role;
pub(crate) mod suspicion;
pub(super) mod transfer;

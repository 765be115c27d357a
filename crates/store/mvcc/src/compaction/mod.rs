//! Removal of old versions. `step` makes them obsolete in small batches, and `purge` frees their space later.

pub(crate) mod purge;
mod purge_plan;
pub(crate) mod retained;
pub(crate) mod revision_set;
pub(crate) mod step;
pub(crate) mod waiters;

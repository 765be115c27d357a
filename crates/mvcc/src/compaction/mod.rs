//! Removal of old versions. `step` makes them obsolete in small batches, and `purge` frees their space later.
//! `search` tells afterwards whether a range had changes among them.

mod deletions;
pub(crate) mod floor;
pub(crate) mod purge;
mod purge_plan;
pub(crate) mod retained;
pub(crate) mod revision_set;
pub(crate) mod search;
mod spans;
pub(crate) mod step;
pub(crate) mod waiters;

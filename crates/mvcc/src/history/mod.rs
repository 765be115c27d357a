//! Old versions: the chains that lead to them, an index of these chains in memory, and the events for watchers.

mod backward;
pub(crate) mod chains;
pub(crate) mod events;
pub(crate) mod gaps;
pub(crate) mod index;
pub(crate) mod key_span;
pub(crate) mod large_revision;
pub(crate) mod old_versions;
mod size;

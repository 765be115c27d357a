//! The log: its entries in memory, its writes in flight, what is applied, and what is kept.

pub(crate) mod apply_positions;
pub(super) mod backlog;
mod conf_history;
pub(super) mod memory;
mod on_disk;
pub(crate) mod retention;
pub(super) mod writes;

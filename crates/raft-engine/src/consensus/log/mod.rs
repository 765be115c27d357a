//! The log: its entries in memory, its writes in flight, what is applied, and what is kept.

pub mod apply_positions;
pub(super) mod backlog;
mod conf_history;
pub mod memory;
mod on_disk;
pub mod retention;
pub mod writes;

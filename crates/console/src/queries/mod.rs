//! The queries of the service, one file each.

pub mod diff;
pub mod history;
mod leased_keys;
pub mod locks;
pub mod search;
pub mod size;
pub mod tree;
mod usage;
pub mod value;

//! The queries of the service, one file each.

pub mod diff;
pub mod history;
pub mod locks;
pub mod search;
pub mod size;
pub mod tree;
pub mod value;

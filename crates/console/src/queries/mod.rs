//! The queries of the service, one file each.

pub(crate) mod diff;
pub(crate) mod history;
mod leased_keys;
pub(crate) mod locks;
pub(crate) mod search;
pub(crate) mod size;
pub(crate) mod tree;
mod usage;
pub(crate) mod value;

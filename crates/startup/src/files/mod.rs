//! The names in a data directory, and all durable changes of them.

pub(crate) mod blocking;
pub(crate) mod disk;
pub(crate) mod error;
pub(crate) mod json;
pub(crate) mod layout;

pub(crate) use disk::Disk;
pub(crate) use error::{Error, Result};
pub(crate) use layout::Layout;

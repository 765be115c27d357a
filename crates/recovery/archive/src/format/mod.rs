//! The names and the contents of objects. Docs: docs/development/formats.md.

pub(crate) mod claim;
mod compress;
pub(crate) mod entry;
pub(crate) mod item;
pub(crate) mod key;
pub(crate) mod names;
pub(crate) mod seal;
pub(crate) mod snapshot;
pub(crate) mod trailer;

//! Work on the whole store: hashes, the consistency check, the export, and the conversion to an older format.

pub(crate) mod downgrade;
mod export;
pub(crate) mod hash;
pub(crate) mod hash_cache;
mod verify;

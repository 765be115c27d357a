//! Work on the whole store: hashes, the consistency check and the export.

mod export;
pub(crate) mod hash;
pub(crate) mod hash_cache;
mod verify;

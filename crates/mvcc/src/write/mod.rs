//! The single writer: requests, their uncommitted changes, and the commit.

pub(crate) mod bulk_load;
mod import;
mod import_rules;
pub(crate) mod overlay;
pub(crate) mod prefetched;
pub(crate) mod tx;
pub(crate) mod undo;
pub(crate) mod writer;

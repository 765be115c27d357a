//! Commands that move a whole prefix: to a file, from a file, or back in time.

pub(crate) mod export;
mod files;
pub(crate) mod import;
mod listing;
mod review;
mod revisions;
pub(crate) mod rollback;
mod saved;
mod session;
mod time;

pub use time::parse as parse_time;

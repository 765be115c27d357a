//! Errors of the hub.

use thiserror::Error;

/// The history could not be read. Watchers keep their position, and the next [`crate::Hub::tick`] tries again.
#[derive(Debug, Error)]
#[error("cannot read the history for unsynced watchers")]
pub struct Error(#[from] mvcc::Error);

//! Errors of the archive.

use std::io;
use thiserror::Error;

/// Result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the archive.
#[derive(Debug, Error)]
pub enum Error {
    /// The destination cannot be used as it is configured.
    #[error("{0}")]
    Destination(String),
    /// A request to the destination failed. A later attempt may succeed.
    #[error("{0}")]
    Request(#[from] object_store::Error),
    /// An object is damaged, incomplete, or encrypted with another key.
    #[error("{object}: {reason}")]
    Object {
        /// Name of the object.
        object: String,
        /// Description of the fault.
        reason: String,
    },
    /// A local file cannot be read or written.
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl Error {
    pub(crate) fn object(object: impl ToString, reason: impl ToString) -> Error {
        Error::Object {
            object: object.to_string(),
            reason: reason.to_string(),
        }
    }
}

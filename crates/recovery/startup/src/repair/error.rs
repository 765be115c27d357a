//! Errors of a repair.

use std::fmt::Display;
use std::path::Path;
use thiserror::Error;

/// Reason why a step of a repair failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The fetched store cannot be used. Another member, or a later attempt, may deliver a better one.
    #[error("{0}")]
    Unusable(String),
    /// This member's files cannot be read or changed. The next start repeats the step.
    #[error("{0}")]
    Local(String),
}

/// Result of a step of a repair.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Adds the file concerned to an error.
pub(crate) trait At<T> {
    fn at(self, path: impl AsRef<Path>) -> Result<T>;
}

impl<T, E: Display> At<T> for Result<T, E> {
    fn at(self, path: impl AsRef<Path>) -> Result<T> {
        self.map_err(|error| Error::Local(format!("{}: {error}", path.as_ref().display())))
    }
}

impl From<crate::files::Error> for Error {
    fn from(error: crate::files::Error) -> Error {
        Error::Local(error.to_string())
    }
}

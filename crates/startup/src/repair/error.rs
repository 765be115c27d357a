//! Errors of a repair.

use crate::Fault;
use std::path::Path;
use thiserror::Error;

/// Reason why a step of a repair failed.
#[derive(Debug, Error)]
pub enum Error {
    /// The fetched store cannot be used. Another member, or a later attempt, may deliver a better one.
    #[error("{0}")]
    Unusable(String),
    /// This member's files cannot be read or changed. The next start repeats the step.
    #[error("{0}")]
    Local(String),
    /// Like `Local`, with a cause that has a remedy.
    #[error("{0}")]
    Fault(Fault),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        match error {
            Error::Fault(fault) => fault,
            error => Fault::other(error),
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        match fault.cause {
            None => Error::Local(fault.message),
            Some(_) => Error::Fault(fault),
        }
    }
}

/// Result of a step of a repair.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Adds the file concerned to an error.
pub(crate) trait At<T> {
    fn at(self, path: impl AsRef<Path>) -> Result<T>;
}

impl<T, E: std::error::Error + 'static> At<T> for Result<T, E> {
    fn at(self, path: impl AsRef<Path>) -> Result<T> {
        self.map_err(|error| Fault::of(&error, format!("{}: {error}", path.as_ref().display())).into())
    }
}

impl From<crate::files::Error> for Error {
    fn from(error: crate::files::Error) -> Error {
        Fault::from(error).into()
    }
}

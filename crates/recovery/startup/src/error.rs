//! The error of a start, and of the supervisor.

use crate::{files, repair};

/// The reason why a member does not start, or does not continue.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// Its cluster has removed it.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// It must start again at once, to begin or to follow a promoted history.
    #[error("the member starts again for the promotion of its site")]
    Restart,
    /// Any other reason, with the operator's next step.
    #[error("{0}")]
    Failed(String),
}

impl From<files::Error> for Error {
    fn from(error: files::Error) -> Error {
        Error::Failed(error.to_string())
    }
}

impl From<repair::Error> for Error {
    fn from(error: repair::Error) -> Error {
        Error::Failed(error.to_string())
    }
}

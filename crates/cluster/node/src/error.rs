//! Errors of requests to a node.

use model::Rejection;
use thiserror::Error;

/// Reason why a request failed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Error {
    /// Rejected, with etcd's code and text.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The write would exceed a quota of its prefix or user: gRPC code ResourceExhausted.
    #[error("{0}")]
    QuotaExceeded(String),
    /// No leader was known for the whole request timeout: gRPC code DeadlineExceeded.
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    /// This member could not read its own store or its data is corrupt; other members may still serve the request. gRPC
    /// code Unknown.
    #[error("{0}")]
    Fault(String),
}

impl From<mvcc::Error> for Error {
    fn from(error: mvcc::Error) -> Error {
        match error {
            mvcc::Error::Rejected(rejection) => Error::Rejected(rejection),
            fault => Error::Fault(fault.to_string()),
        }
    }
}

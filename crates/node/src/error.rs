//! Errors of requests to a node.

use model::{Rejection, Response};
use startup::Fault;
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

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        Error::Fault(fault.message)
    }
}

/// Result of a request to a [`Handle`](crate::Handle).
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Prefixes an error with the part that failed.
pub(crate) fn fault<E: std::error::Error + 'static>(what: &'static str) -> impl Fn(E) -> Fault {
    move |error| Fault::of(&error, format!("{what}: {error}"))
}

/// Converts an error and all its causes to one message.
pub(crate) fn error_chain(error: impl std::error::Error + 'static) -> Fault {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    Fault::of(&error, text)
}

/// Converts a rejected proposal to the error that clients get.
pub(crate) fn to_rejection(error: raft_engine::ProposeError) -> Rejection {
    match error {
        raft_engine::ProposeError::Overloaded => Rejection::TooManyRequests,
        raft_engine::ProposeError::TooLarge => Rejection::RequestTooLarge,
        _ => Rejection::Stopped,
    }
}

/// Reports a response whose type does not match the request, which is a bug.
pub(crate) fn unexpected(response: &Response) -> Error {
    tracing::error!(?response, "internal error: response type does not match request");
    Error::Fault("internal error: response type does not match request".to_owned())
}

//! Errors that end a run.

use crate::client::http2::Failure;

/// Reason why a run or a report failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// An error of a socket or thread.
    #[error("{0}; is the server up, and is --endpoints right?")]
    Io(#[from] std::io::Error),
    /// A failed call on which a workload depends.
    #[error("{path}: {failure}")]
    Rejected {
        /// Path of the method.
        path: &'static str,
        /// Error from the server.
        failure: Failure,
    },
    /// A transaction of a fill that exceeds a limit of the server, as all others would.
    #[error("cannot write the keys: {0}; use a smaller --value-size, or run fill with a smaller --limit")]
    TooLarge(Failure),
    /// A response with another type than expected.
    #[error("{0}: cannot decode the response; is it an etcd v3 endpoint?")]
    Malformed(&'static str),
    /// A bug of the generator.
    #[error("a thread of the generator ended without a result; its panic is above")]
    Thread,
    /// A precondition of a workload that is not met.
    #[error("{0}")]
    Precondition(String),
    /// An error when reading or writing a file.
    #[error("{path}: {source}")]
    File {
        /// Path of the file.
        path: String,
        /// Cause.
        source: std::io::Error,
    },
    /// A file that does not contain a result.
    #[error("{path} is not a result of quorate-bench: {source}")]
    Result {
        /// Path of the file.
        path: String,
        /// Cause.
        source: serde_json::Error,
    },
}

/// Result with [`Error`].
pub(crate) type Result<T> = std::result::Result<T, Error>;

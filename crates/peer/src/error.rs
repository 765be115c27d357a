//! Errors of requests to other members.

use model::{MemberId, Rejection};
use thiserror::Error;

/// Error of a request to another member.
#[derive(Debug, Error)]
pub enum Error {
    /// The member rejected the request.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// No member with this ID is configured.
    #[error("unknown member {0}")]
    UnknownMember(MemberId),
    /// The member is not connected, or the connection was lost before the response. Retrying may help.
    #[error("cannot reach peer {peer}: {reason}")]
    Unreachable {
        /// Member id or URL.
        peer: String,
        /// Cause of the failure.
        reason: String,
    },
    /// The member did not respond in time.
    #[error("request to peer {peer} timed out")]
    TimedOut {
        /// Member id or URL.
        peer: String,
    },
    /// The response is not one that a member of this cluster would send.
    #[error("unexpected response from peer {peer}: {reason}")]
    Unexpected {
        /// Member id or URL.
        peer: String,
        /// Cause of the error.
        reason: String,
    },
}

/// Keeps a failed connection apart from a rejection: the node repeats a forwarded request only after the former.
impl From<Error> for node::Error {
    fn from(error: Error) -> node::Error {
        match error {
            Error::Rejected(rejection) => rejection.into(),
            error => node::Error::Fault(error.to_string()),
        }
    }
}

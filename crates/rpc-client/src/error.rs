//! Errors of requests.

use crate::connection_failure::{AFTER_REFUSAL, DEADLINE_EXCEEDED, EXPECTS_TLS};
use api::status::code_name;
use model::pb::etcdserverpb::WatchResponse;
use model::{Rejection, sentences};
use std::path::PathBuf;
use thiserror::Error;
use tonic::{Code, Status};

/// An error, with the text of etcd's Go client.
#[derive(Clone, Debug, Error)]
pub enum Error {
    /// The server rejected the request. Messages that etcd defines are shown alone, others with their status code.
    #[error("{}", describe(*code, message))]
    Rejected {
        /// Status code.
        code: Code,
        /// The server's text.
        message: String,
    },
    /// The call timed out. The request may or may not have been executed.
    #[error("{DEADLINE_EXCEEDED}")]
    Timeout,
    /// No endpoint accepted a connection.
    #[error("{}", unreachable(.0))]
    Unreachable(Vec<Unreachable>),
    /// An endpoint is not a valid address.
    #[error("invalid endpoint {endpoint:?}: {reason}")]
    Endpoint {
        /// The endpoint as given in the options.
        endpoint: String,
        /// The cause.
        reason: String,
    },
    /// A certificate or key cannot be used.
    #[error("cannot use {}: {reason}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The server canceled a watch with this response. If the start revision is compacted, the compact revision is not 0.
    #[error("{}", watch_ended(.0))]
    WatchEnded(Box<WatchResponse>),
    /// The lease of a session has expired, and its locks are lost.
    #[error("session expired")]
    SessionExpired,
    /// A response violates the protocol.
    #[error("malformed response: {0}")]
    Malformed(String),
}

/// An endpoint that did not accept a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unreachable {
    /// The endpoint as given in the options.
    pub endpoint: String,
    /// The cause, such as "connection refused".
    pub reason: String,
}

/// Result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason for ending a watch whose cluster has other revisions than the ones that it has seen.
pub(crate) const HISTORY_REPLACED: &str =
    "the history that this watch followed is gone: the cluster was restored or replaced";

/// Rejections in etcd's table of errors that its client does not recognize.
const SHOWN_WITH_CODE: &[Rejection] = &[
    Rejection::InvalidClientApiVersion,
    Rejection::PermissionNotGiven,
    Rejection::TimeoutAppliedIndex,
    Rejection::LeaderTransferTimeout,
    Rejection::UnknownMethod,
];

fn unreachable(endpoints: &[Unreachable]) -> String {
    if let [Unreachable { endpoint, reason }] = endpoints {
        return format!("cannot connect to {endpoint}: {reason}");
    }
    let each: Vec<String> = endpoints
        .iter()
        .map(|Unreachable { endpoint, reason }| format!("{endpoint} ({reason})"))
        .collect();
    format!("cannot connect to any endpoint: {}", each.join(", "))
}

fn watch_ended(response: &WatchResponse) -> String {
    if response.cancel_reason == HISTORY_REPLACED {
        return HISTORY_REPLACED.to_owned();
    }
    if response.compact_revision != 0 {
        return Rejection::Compacted.message().to_owned();
    }
    describe(Code::FailedPrecondition, &response.cancel_reason)
}

fn describe(code: Code, message: &str) -> String {
    let is_in_table = Rejection::with_message(message).is_some_and(|known| !SHOWN_WITH_CODE.contains(&known));
    let known = message == "etcdserver: cluster ID mismatch"
        || (is_in_table && message.starts_with(Rejection::PREFIX));
    if known {
        message.to_owned()
    } else {
        sentences::status(code_name(code), message)
    }
}

/// Returns whether a new token may fix an error with this message.
pub(crate) fn is_token_rejection(message: &str) -> bool {
    use Rejection::{AuthOldRevision, InvalidAuthToken, UserEmpty};
    // Errors of watches have the status code before the message.
    [InvalidAuthToken, AuthOldRevision, UserEmpty]
        .iter()
        .any(|rejection| message.ends_with(rejection.message()))
}

impl Error {
    pub(crate) fn unavailable(message: &str) -> Error {
        Error::Rejected {
            code: Code::Unavailable,
            message: message.to_owned(),
        }
    }

    /// Adds the likely reason to the error of a request that a member has refused before.
    pub(crate) fn after_refusal(&self) -> Error {
        Error::unavailable(&format!("{self}; {AFTER_REFUSAL}"))
    }

    /// Returns whether the server rejected the request for this reason.
    pub fn is(&self, rejection: Rejection) -> bool {
        matches!(self, Error::Rejected { message, .. } if message == rejection.message())
            || (rejection == Rejection::Compacted && self.is_compacted())
    }

    /// Returns the reason for which the server has rejected a request or ended a watch, if it is one of etcd's.
    #[doc(hidden)]
    pub fn rejection(&self) -> Option<Rejection> {
        match self {
            _ if self.is_compacted() => Some(Rejection::Compacted),
            Error::Rejected { message, .. } => Rejection::with_message(sentences::status_message(message)),
            Error::WatchEnded(response) => {
                Rejection::with_message(sentences::status_message(&response.cancel_reason))
            }
            _ => None,
        }
    }

    /// Returns whether the server does not have the called service or method.
    pub fn is_unimplemented(&self) -> bool {
        matches!(
            self,
            Error::Rejected {
                code: Code::Unimplemented,
                ..
            }
        )
    }

    /// Returns whether the server has changed nothing because it waits for something, such as a member that catches up.
    pub fn is_aborted(&self) -> bool {
        matches!(
            self,
            Error::Rejected {
                code: Code::Aborted,
                ..
            }
        )
    }

    /// Returns whether an outage or an overload has caused the error, so that the same call may succeed later.
    pub fn is_transient(&self) -> bool {
        match self {
            Error::Timeout | Error::Unreachable(_) => true,
            Error::Rejected { code, .. } => {
                matches!(code, Code::Unavailable | Code::Cancelled) || self.is(Rejection::TooManyRequests)
            }
            _ => false,
        }
    }

    /// Returns whether a smaller request or response may succeed.
    #[doc(hidden)]
    pub fn is_too_large(&self) -> bool {
        matches!(
            self,
            Error::Rejected {
                code: Code::ResourceExhausted | Code::OutOfRange,
                ..
            }
        )
    }

    /// Returns whether a watch has ended because the history that it needs is compacted.
    pub(crate) fn is_compacted(&self) -> bool {
        matches!(self, Error::WatchEnded(response) if response.compact_revision != 0)
    }

    /// Returns whether a retry may succeed, with this or another endpoint.
    pub fn is_unavailable(&self) -> bool {
        matches!(
            self,
            Error::Rejected {
                code: Code::Unavailable,
                ..
            }
        )
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Error {
        // tonic reports an expired deadline with its own message and another code.
        let expired = status.code() == Code::Cancelled && status.message() == "Timeout expired";
        if expired || status.code() == Code::DeadlineExceeded {
            return Error::Timeout;
        }
        let mut message = status.message().to_owned();
        // Other clients report a connection that broke before a status came as unavailable.
        let code = match crate::transport::failure::is_broken(&status) {
            true => Code::Unavailable,
            false => status.code(),
        };
        // tonic's errors only say "transport error". The causes are in their sources.
        let mut source = std::error::Error::source(&status);
        while let Some(error) = source {
            let text = error.to_string();
            if !message.contains(&text) {
                message = format!("{message}: {text}");
            }
            source = error.source();
        }
        // The response is an alert of a TLS server, parsed as an HTTP/2 frame.
        if message.ends_with("frame with invalid size") {
            message = EXPECTS_TLS.to_owned();
        }
        Error::Rejected { code, message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcds_messages_are_shown_without_code() {
        let shown = |code, message| Error::from(Status::new(code, message)).to_string();
        assert_eq!(
            shown(Code::PermissionDenied, "etcdserver: permission denied"),
            "etcdserver: permission denied"
        );
        assert_eq!(
            shown(Code::InvalidArgument, "etcdserver: permission not given"),
            "rpc error: code = InvalidArgument desc = etcdserver: permission not given"
        );
        assert_eq!(
            shown(Code::Unknown, "lessor is not primary"),
            "rpc error: code = Unknown desc = lessor is not primary"
        );
    }
}

//! Errors of requests.

use api::status::code_name;
use model::pb::etcdserverpb::WatchResponse;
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
    #[error("context deadline exceeded")]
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

/// Messages in etcd's table of errors that its client does not recognize.
const SHOWN_WITH_CODE: &[&str] = &[
    "etcdserver: invalid client api version",
    "etcdserver: permission not given",
    "etcdserver: request timed out, waiting for the applied index took too long",
    "etcdserver: request timed out, leader transfer took too long",
    "etcdserver: unknown method",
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
        return model::Rejection::Compacted.message().to_owned();
    }
    describe(Code::FailedPrecondition, &response.cancel_reason)
}

fn describe(code: Code, message: &str) -> String {
    let known = message == "etcdserver: cluster ID mismatch"
        || message == "etcdserver: invalid auth management"
        || (message.starts_with("etcdserver: ")
            && !SHOWN_WITH_CODE.contains(&message)
            && model::Rejection::ALL
                .iter()
                .any(|known| known.message() == message));
    if known {
        message.to_owned()
    } else {
        format!("rpc error: code = {} desc = {message}", code_name(code))
    }
}

/// Returns whether a new token may fix an error with this message.
pub(crate) fn is_token_rejection(message: &str) -> bool {
    use model::Rejection::{AuthOldRevision, InvalidAuthToken, UserEmpty};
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

    /// Returns whether the server rejected the request for this reason.
    pub fn is(&self, rejection: model::Rejection) -> bool {
        matches!(self, Error::Rejected { message, .. } if message == rejection.message())
            || (rejection == model::Rejection::Compacted && self.is_compacted())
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
                matches!(code, Code::Unavailable | Code::Cancelled)
                    || self.is(model::Rejection::TooManyRequests)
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
            message = "the server does not use HTTP/2 without TLS: try https://".to_owned();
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

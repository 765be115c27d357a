//! Errors, sorted by what a program can do about them.

use model::Rejection;

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a call has failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The cluster is unreachable, overloaded or without a quorum. Nothing was changed, and you can try again.
    #[error("the cluster is unavailable: {0}")]
    Unavailable(String),
    /// A write was sent, but not confirmed. It may have been applied, or may still be.
    #[error("the write may or may not have been applied: {0}")]
    UnknownOutcome(String),
    /// The cluster requires a login, and the user name, the password or the token is missing or wrong.
    #[error("the login is missing or wrong: {0}")]
    Unauthenticated(String),
    /// The user's roles don't cover these keys.
    #[error("permission denied")]
    PermissionDenied,
    /// A compaction or a restore has removed changes that a watch needs. Read the keys again, or use a
    /// [`Cache`](crate::Cache), which does that for you.
    #[error("the history is gone, because the cluster was compacted or restored")]
    HistoryLost,
    /// Another program may hold the lock by now.
    #[error("the lock is lost")]
    LockLost,
    /// A setting is missing, or doesn't fit its type.
    #[error("invalid setting {key}: {reason}")]
    #[non_exhaustive]
    InvalidSetting {
        /// The setting's key, or the name of an environment variable.
        key: String,
        /// What is wrong with it.
        reason: String,
    },
    /// Anything else, such as a value that is too large or a certificate that cannot be read.
    #[error(transparent)]
    Other(rpc_client::Error),
}

impl Error {
    pub(crate) fn invalid(key: &str, reason: impl ToString) -> Error {
        Error::InvalidSetting {
            key: key.to_owned(),
            reason: reason.to_string(),
        }
    }
}

impl From<rpc_client::Error> for Error {
    fn from(error: rpc_client::Error) -> Error {
        let text = error.to_string();
        // The errors of watches have a status code before the message.
        let is = |rejection: Rejection| text.ends_with(rejection.message());
        match error {
            rpc_client::Error::SessionExpired => Error::LockLost,
            rpc_client::Error::Timeout => Error::Unavailable("no response in time".to_owned()),
            _ if error.is_transient() => Error::Unavailable(text),
            _ if error.is(Rejection::Compacted) => Error::HistoryLost,
            _ if is(Rejection::PermissionDenied) => Error::PermissionDenied,
            _ if is(Rejection::AuthFailed) || is(Rejection::InvalidAuthToken) || is(Rejection::UserEmpty) => {
                Error::Unauthenticated(text)
            }
            _ => Error::Other(error),
        }
    }
}

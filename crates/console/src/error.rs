//! Errors of queries.

use model::Rejection;
use thiserror::Error;

/// Reason why a query has failed.
#[derive(Debug, Error)]
pub enum QueryError {
    /// The store has failed, or the request was rejected, for example for lack of memory.
    #[error(transparent)]
    Store(#[from] mvcc::Error),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Another server has not answered a read.
    #[error("{message}")]
    Remote {
        /// Status code of gRPC.
        code: i32,
        /// Description for the user.
        message: String,
    },
}

pub(crate) type Result<T> = std::result::Result<T, QueryError>;

impl QueryError {
    /// Returns the error of etcd's API, if this is one.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            QueryError::Store(mvcc::Error::Rejected(rejection)) => Some(rejection),
            _ => None,
        }
    }
}

impl From<Rejection> for QueryError {
    fn from(rejection: Rejection) -> QueryError {
        QueryError::Store(rejection.into())
    }
}

impl From<crate::InvalidCursor> for QueryError {
    fn from(error: crate::InvalidCursor) -> QueryError {
        QueryError::Invalid(error.to_string())
    }
}

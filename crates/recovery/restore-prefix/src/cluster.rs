//! The calls that a run makes, and their failures.

use bytes::Bytes;
use model::Rejection;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use thiserror::Error;

/// A running cluster.
pub trait Cluster {
    /// Reads keys.
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError>;
    /// Executes a transaction. Returns whether its conditions held.
    fn txn(&mut self, request: TxnRequest) -> Result<bool, CallError>;
    /// Returns whether a lease exists.
    fn has_lease(&mut self, id: i64) -> Result<bool, CallError>;
}

/// A failed call.
#[derive(Clone, PartialEq, Debug, Error)]
pub enum CallError {
    /// The cluster has not executed the request.
    #[error("{}", .0.message())]
    Rejected(Rejection),
    /// The cluster may have executed the request.
    #[error("{0}")]
    Failed(String),
}

/// The cause of an incomplete run.
#[derive(Debug, Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error("at key \"{}\": {source}", key.escape_ascii())]
    Call {
        /// First key of the request.
        key: Bytes,
        /// The cause.
        source: CallError,
    },
    /// Keys cannot be read.
    #[error("{0}")]
    Keys(#[from] mvcc::Error),
}

/// The cause of an incomplete run that uses temporary files.
#[derive(Debug, Error)]
pub enum RunError {
    /// A call failed, or keys cannot be read.
    #[error(transparent)]
    Cluster(#[from] Error),
    /// A temporary file cannot be written or read.
    #[error("cannot use a temporary file: {0}")]
    Spool(#[from] std::io::Error),
}

pub(crate) fn call_error(key: &Bytes, source: CallError) -> Error {
    Error::Call {
        key: key.clone(),
        source,
    }
}

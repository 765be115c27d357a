//! The calls that a run makes, and their failures.

use crate::prefix::quote::quote_bytes;
use bytes::Bytes;
use model::Rejection;
use model::pb::etcdserverpb::{AlarmType, RangeRequest, RangeResponse, StatusResponse, TxnRequest};
use thiserror::Error;

/// A running cluster.
pub trait Cluster {
    /// Reads keys.
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError>;
    /// Executes a transaction. Returns the cluster's revision after it, or `None` if its conditions did not hold.
    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError>;
    /// Returns whether a lease exists.
    fn has_lease(&mut self, id: i64) -> Result<bool, CallError>;

    /// Returns the space that the cluster's quota leaves, if it has one and tells it.
    fn free_bytes(&mut self) -> Option<u64> {
        None
    }

    /// Returns whether it is certain that the user may write any key.
    fn permits_everything(&mut self) -> bool {
        false
    }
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
    #[error("at key {}: {source}", quote_bytes(key))]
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

pub fn call_error(key: &Bytes, source: CallError) -> Error {
    Error::Call {
        key: key.clone(),
        source,
    }
}

impl RunError {
    /// Returns why the cluster has refused a call.
    pub fn rejection(&self) -> Option<Rejection> {
        match self {
            RunError::Cluster(Error::Call {
                source: CallError::Rejected(rejection),
                ..
            }) => Some(*rejection),
            _ => None,
        }
    }
}

/// Returns the space that a member's quota leaves. etcd 3.5 does not report its quota.
pub fn free_bytes(status: &StatusResponse) -> Option<u64> {
    // Listing the alarms would add an entry to etcd's log.
    let mut alarms = status
        .errors
        .iter()
        .filter_map(|error| model::sentences::reported_alarm(error));
    if alarms.any(|alarm| alarm == AlarmType::Nospace) {
        return Some(0);
    }
    (status.db_size_quota > 0).then(|| status.db_size_quota.saturating_sub(status.db_size).max(0) as u64)
}

/// Returns the cluster's current revision. Needs only the permission to read the first key of `range`.
pub(crate) fn revision(cluster: &mut dyn Cluster, range: &model::KeyRange) -> Result<i64, Error> {
    let request = RangeRequest {
        key: range.start().clone(),
        count_only: true,
        ..RangeRequest::default()
    };
    let response = cluster
        .range(request)
        .map_err(|source| call_error(range.start(), source))?;
    Ok(response.header.map_or(0, |header| header.revision))
}

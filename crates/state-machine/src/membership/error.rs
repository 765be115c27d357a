//! Errors in configuration, peers' responses and stored rows.

use crate::membership::Version;
use thiserror::Error;

/// Invalid configuration or data.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Error {
    /// A URL is invalid; the text is etcd's.
    #[error("{0}")]
    BadUrl(String),
    /// `--initial-cluster` is empty, or a member has no name or URL.
    #[error("bad initial cluster: {0}")]
    BadInitialCluster(String),
    /// Two members would have the same id.
    #[error("member exists with identical ID {0:x}")]
    SameId(u64),
    /// The configuration of this member does not match the running cluster.
    #[error("error validating peerURLs: {0}")]
    Mismatch(String),
    /// The target of the current downgrade cannot be reached from the current version.
    #[error("invalid downgrade target {0}")]
    BadDowngrade(Version),
    /// A version is not `major.minor` or `major.minor.patch`.
    #[error("bad version {0:?}")]
    BadVersion(String),
    /// A conf change in the log is invalid.
    #[error("corrupt conf change: {0}")]
    CorruptChange(String),
    /// A stored row is invalid.
    #[error("stored membership is corrupt: {0}")]
    CorruptRow(String),
}

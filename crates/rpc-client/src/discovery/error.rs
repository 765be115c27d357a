//! Errors of discovery.

use thiserror::Error;

/// Error of discovery. Messages that begin with `discovery:` are etcd's.
#[derive(Debug, Error)]
pub enum Error {
    /// The DNS query failed or returned no records.
    #[error("error querying DNS SRV records for _{service} lookup {name}: {reason}")]
    Dns {
        /// Service name, such as `etcd-server`.
        service: String,
        /// Full DNS name.
        name: String,
        /// Error of the resolver.
        reason: String,
    },
    /// A record refers to this member with another scheme than it advertises.
    #[error("bootstrap at {found} from DNS for {service} has scheme mismatch with expected peer {expected}")]
    Scheme {
        /// URL of the record.
        found: String,
        /// Service name, such as `etcd-server`.
        service: String,
        /// URL that this member advertises.
        expected: String,
    },
    /// The size of the cluster is not set: the token or URL is wrong.
    #[error("discovery: size key not found")]
    SizeNotFound,
    /// The size is not a positive number.
    #[error("discovery: size key is bad")]
    BadSize,
    /// The cluster already has its full number of members. Contains them as `name=url,…`.
    #[error("discovery: cluster is full")]
    Full(String),
    /// Another member with the same peer URLs has registered under this ID.
    #[error("discovery: found duplicate id")]
    DuplicateId,
    /// The discovery URL is invalid.
    #[error("discovery: invalid URL {url:?}: {reason}")]
    Url {
        /// The URL as given.
        url: String,
        /// Cause of the error.
        reason: String,
    },
    /// The service did not respond, or returned an unexpected response.
    #[error("discovery: {0}")]
    Service(String),
    /// The service rejected the request, for example because it is disabled.
    #[error("discovery: {0}")]
    Rejected(String),
    /// A request to the discovery cluster failed.
    #[error(transparent)]
    Client(#[from] crate::Error),
}

/// Result of discovery.
pub type Result<T, E = Error> = std::result::Result<T, E>;

//! Errors while commands are applied.

use model::Rejection;
use thiserror::Error;

/// An unrecoverable error of this member. It must not apply further entries, because its state would diverge from the
/// other members.
#[derive(Debug, Error)]
pub enum Error {
    /// Keys could not be read or written.
    #[error("keys")]
    Keys(#[source] mvcc::Error),
    /// The store could not be read.
    #[error("store")]
    Storage(#[from] storage::Error),
    /// Stored leases cannot be read.
    #[error("leases")]
    Leases(#[from] lease::Error),
    /// Stored users and roles cannot be read.
    #[error("users and roles")]
    Auth(#[from] crate::auth::Error),
    /// Stored members cannot be read.
    #[error("members")]
    Members(#[from] crate::membership::Error),
    /// A row of the meta column family is invalid.
    #[error("row {0:?} of the meta column family is corrupt")]
    Meta(&'static str),
    /// An entry contains no request known to this version.
    #[error(
        "raft entry {index} cannot be applied; was it written by a newer version? Upgrade this member before restarting it"
    )]
    UnknownEntry {
        /// Index of the entry.
        index: u64,
        /// Reason why it cannot be decoded.
        #[source]
        source: model::DecodeError,
    },
    /// The index of an entry does not follow the last applied one.
    #[error("raft entry {found} does not follow the last applied entry {applied}")]
    Gap {
        /// Index of the entry.
        found: u64,
        /// Index of the last applied entry.
        applied: u64,
    },
}

/// Reason why a command was not executed. A rejection is the same on every member; a fault concerns only this one.
pub(crate) enum ApplyError {
    Rejected(Rejection),
    Fault(Error),
}

impl From<Rejection> for ApplyError {
    fn from(rejection: Rejection) -> ApplyError {
        ApplyError::Rejected(rejection)
    }
}

impl From<mvcc::Error> for ApplyError {
    fn from(error: mvcc::Error) -> ApplyError {
        match error {
            mvcc::Error::Rejected(rejection) => ApplyError::Rejected(rejection),
            fault => ApplyError::Fault(Error::Keys(fault)),
        }
    }
}

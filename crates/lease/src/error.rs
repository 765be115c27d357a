//! Errors in stored leases.

use thiserror::Error;

/// Rows that no lessor wrote: the store is corrupt.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Error {
    /// A row of the lease column family is invalid.
    #[error("stored lease {id:x} is corrupt")]
    CorruptLease {
        /// Id in the row key; 0 if the key is invalid.
        id: i64,
    },
    /// A row of the lease keys column family is invalid.
    #[error("stored attachment of a key to a lease is corrupt")]
    CorruptAttachment,
    /// A key is attached to a lease that is not stored, although both are written and removed together.
    #[error("a key is attached to lease {id:x}, which does not exist")]
    Orphan {
        /// Id of the missing lease.
        id: i64,
    },
}

//! Errors of the store.

use model::Rejection;
use thiserror::Error;

/// Reason why a store operation failed.
#[derive(Debug, Error)]
pub enum Error {
    /// The request is invalid at this revision. The store is unchanged, and every member returns the same error.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The storage engine failed. After a failed write, the store must be reopened.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// Stored rows contradict each other or their format. Rebuild this member from its peers or a backup.
    #[error("key-value store is corrupt: {0}")]
    Corrupt(String),
    /// An imported version does not fit the history.
    #[error("import: {0}")]
    Import(String),
    /// The store was written by a newer version of this program.
    #[error(
        "the data was written by a newer version of Quorate (store format {found}; this version reads up to {known}); start \
         the newer version, or restore a snapshot into an empty data directory"
    )]
    Format {
        /// Format version of the stored rows.
        found: u64,
        /// Newest format version that this program reads.
        known: u64,
    },
    /// An earlier write failed, so the state on disk is unknown. The store rejects writes until a restart.
    #[error("store rejects writes until a restart, because an earlier write failed")]
    Failed,
}

/// Result of a store operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

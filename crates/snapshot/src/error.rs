//! Errors of writing and reading backups.

use std::io;
use thiserror::Error;

/// Reason why a backup could not be written or read. After a failed write, the file is unusable.
#[derive(Debug, Error)]
pub enum Error {
    /// The file could not be written.
    #[error("cannot write the backup: {0}")]
    Io(#[from] io::Error),
    /// The keys and their history could not be read.
    #[error("cannot read the keys: {0}")]
    Keys(#[from] mvcc::Error),
    /// Other rows could not be read.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The store or raft's configuration has invalid contents.
    #[error("store is corrupt: {0}")]
    Corrupt(String),
    /// A database file could not be read.
    #[error("cannot read the database: {0}")]
    Read(#[source] io::Error),
    /// The file is not a database, or both of its meta pages are corrupt.
    #[error("invalid database: no valid bbolt meta page")]
    NoDatabase,
    /// The database is corrupt. Restore from another copy.
    #[error("database is corrupt: {0}")]
    Database(String),
    /// The database does not match the hash of the snapshot.
    #[error(
        "expected sha256 {}, got {}: the snapshot is damaged, so use another copy",
        decimal(expected),
        decimal(found)
    )]
    Hash {
        /// Hash stored after the database.
        expected: [u8; 32],
        /// Hash of the database.
        found: [u8; 32],
    },
    /// The file has no hash at its end, unlike every snapshot.
    #[error("snapshot missing hash but --skip-hash-check=false")]
    NoHash,
}

/// Result of writing or reading a backup.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Formats bytes as Go does.
fn decimal(bytes: &[u8]) -> String {
    let bytes: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("[{}]", bytes.join(" "))
}

//! Errors in options, key files and stored rows.

use thiserror::Error;

/// Error when opening tokens or loading users and roles.
#[derive(Debug, Error)]
pub enum Error {
    /// `--auth-token` is invalid.
    #[error("auth: invalid auth options: {0}")]
    BadOptions(String),
    /// A key file cannot be read.
    #[error("auth: cannot read key file {path}")]
    KeyFile {
        /// Path of the file.
        path: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// A stored row is invalid.
    #[error("stored users and roles are corrupt: {0}")]
    CorruptRow(String),
}

//! Errors of a restore on start.

use crate::Location;
use startup::data_dir;
use std::io;
use thiserror::Error;

/// The cause of a failed start.
#[derive(Debug, Error)]
pub enum Error {
    /// The destination cannot be read.
    #[error("{0}")]
    Archive(#[from] crate::Error),
    /// The newest state cannot be restored without a choice or a loss.
    #[error("{0}. Restore the members with `quorateutl restore`")]
    Restore(#[from] crate::restore::Error),
    /// The restored state cannot be converted.
    #[error("{0}")]
    Database(#[from] snapshot::Error),
    /// The destination has neither a backup nor the mark of a new cluster.
    #[error(
        "{0} has no backup; check the path, and that its disk is mounted. Only if this is a new cluster, run \
         `quorateutl backup init --destination {0}` once, and start the members again"
    )]
    NoBackup(Location),
    /// The member cannot be created.
    #[error("{0}")]
    DataDir(#[from] data_dir::Error),
    /// A temporary file or a connection has failed.
    #[error("{0}")]
    Io(#[from] io::Error),
}

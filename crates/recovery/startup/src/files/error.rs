//! Errors. Each message names the cause, and the next step where there is one.

use std::any::Any;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// How to replace a member. Without the flag, the first member of a cluster would found a second one from its old settings.
pub(crate) const REJOIN: &str = "run `quorateutl member set-aside`, remove the member from the cluster and add it again, and \
     start it with --initial-cluster-state=existing";

/// Reason why a data directory cannot be used or converted.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Another process has locked this file or directory.
    #[error(
        "{} is in use by another process: another member is running on this data directory; stop it, or choose another \
         directory with --data-dir",
        .0.display()
    )]
    InUse(PathBuf),
    /// The disk is full, or its quota is used up.
    #[error("{0}")]
    DiskFull(String),
    /// The contents do not allow the operation, or cannot be read or written.
    #[error("{0}")]
    Failed(String),
}

/// Result of an operation on a data directory.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns from the function with [`Error::Failed`].
macro_rules! fail {
    ($($text:tt)*) => {
        return Err($crate::files::Error::Failed(format!($($text)*)))
    };
}
pub(crate) use fail;

/// Describes a log that cannot be read, with the error of the operating system.
pub(crate) fn unreadable_log(dir: &Path, error: &wal::Error) -> Error {
    let cause = std::error::Error::source(error).map_or(String::new(), |cause| format!(": {cause}"));
    Error::Failed(format!(
        "cannot open the raft log in {}: {error}{cause}",
        dir.display()
    ))
}

/// Adds the file concerned to an error.
pub(crate) trait At<T> {
    fn at(self, path: &Path) -> Result<T>;
}

impl<T, E: Display + Any> At<T> for Result<T, E> {
    fn at(self, path: &Path) -> Result<T> {
        self.map_err(|error| {
            let message = format!("{}: {error}", path.display());
            match (&error as &dyn Any).downcast_ref().map(io::Error::kind) {
                Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Error::DiskFull(message),
                _ => Error::Failed(message),
            }
        })
    }
}

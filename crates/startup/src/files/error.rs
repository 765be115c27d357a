//! Errors. Each message names the cause, and the next step where there is one.

use crate::{Cause, Fault};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// How to replace a member. Without the flag, the first member of a cluster would found a second one from its old settings.
pub(crate) const REJOIN: &str = "run `quorateutl member set-aside`, remove the member from the cluster and add it again, and \
     start it with --initial-cluster-state=existing";

/// Reason why a data directory cannot be used or converted.
#[derive(Debug, Error)]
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
    /// Like `Failed`, with a cause that has a remedy.
    #[error("{0}")]
    Fault(Fault),
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        match error {
            Error::Fault(fault) => fault,
            Error::DiskFull(message) => Fault::new(Cause::DiskFull, message),
            error => Fault::other(error),
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Error {
        match fault.cause {
            None => Error::Failed(fault.message),
            Some(Cause::DiskFull) => Error::DiskFull(fault.message),
            Some(_) => Error::Fault(fault),
        }
    }
}

/// Result of an operation on a data directory.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns from the function with [`Error::Failed`], or with the [`Cause`] before a semicolon.
macro_rules! fail {
    ($cause:path; $($text:tt)*) => {
        return Err($crate::Fault::new($cause, format!($($text)*)).into())
    };
    ($($text:tt)*) => {
        return Err($crate::files::Error::Failed(format!($($text)*)))
    };
}
pub(crate) use fail;

/// Describes a log that cannot be read, with the error of the operating system.
pub(crate) fn unreadable_log(dir: &Path, error: &wal::Error) -> Error {
    let cause = std::error::Error::source(error).map_or(String::new(), |cause| format!(": {cause}"));
    Fault::of(
        error,
        format!("cannot open the raft log in {}: {error}{cause}", dir.display()),
    )
    .into()
}

/// Adds the file concerned to an error.
pub(crate) trait At<T> {
    fn at(self, path: &Path) -> Result<T>;
}

impl<T, E: std::error::Error + 'static> At<T> for Result<T, E> {
    fn at(self, path: &Path) -> Result<T> {
        self.map_err(|error| Fault::of(&error, format!("{}: {error}", path.display())).into())
    }
}

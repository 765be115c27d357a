//! Errors of a restore. Their texts name the flags of `quorateutl`.

use crate::restore::Shortfall;
use crate::{PlanError, Point, Timeline};
use std::io;
use std::path::Path;
use thiserror::Error;

/// Result of this module.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The cause of a failed restore or check.
#[derive(Debug, Error)]
pub enum Error {
    /// The destination does not have the requested point.
    #[error("{0}")]
    Plan(#[from] PlanError),
    /// The requested point is before the oldest snapshot.
    #[error("the oldest state that can be restored is {0}")]
    TooOld(Point),
    /// Two timelines have different states for the request.
    #[error(
        "timeline {newer} does not continue timeline {older}: it begins at {begin}, but the older one reaches {end}. \
         This happens when a cluster starts empty, or from an older state. Select one with --timeline, or for all \
         restores with `quorateutl backup choose`"
    )]
    Choice {
        /// The timeline that began first.
        older: Timeline,
        /// Its newest state.
        end: Point,
        /// The other timeline.
        newer: Timeline,
        /// Its oldest state.
        begin: Point,
    },
    /// Two timelines with different histories were both in use.
    #[error(
        "timelines {older} and {newer} have diverged, and both were in use: the first reaches {older_end}, \
         the second {newer_end}. This happens when a cluster returns to older data, or a copy of it uses the same \
         destination. Select one with --timeline, or for all restores with `quorateutl backup choose`"
    )]
    Contested {
        /// The timeline that was in use first.
        older: Timeline,
        /// Its newest state.
        older_end: Point,
        /// The other timeline.
        newer: Timeline,
        /// Its newest state.
        newer_end: Point,
    },
    /// The segment with this path does not belong to the history of the objects before it or beside it.
    #[error(
        "{0}: the timeline has objects of two diverged clusters here, as after a start of a copied data directory"
    )]
    Mixed(String),
    /// Only an earlier state can be restored.
    #[error("{0}. Add --accept-loss to restore that state")]
    Incomplete(Box<Shortfall>),
    /// The newest state, whose users a restore keeps, cannot be read.
    #[error(
        "cannot read the newest users and passwords, which a restore keeps: {0}. To bring back those of the restored \
         state instead, add --restore-users, and then repeat any later change to them"
    )]
    NoNewestUsers(String),
    /// No base snapshot before the requested point can be read.
    #[error("no base snapshot before the requested point can be read: {0}")]
    NoBase(String),
    /// A timeline cannot be removed.
    #[error("timeline {timeline} is needed: {reason}")]
    Needed {
        /// The timeline.
        timeline: Timeline,
        /// The cause, and the next step if there is one.
        reason: String,
    },
    /// An object cannot be used.
    #[error("{object}: {reason}")]
    Damaged {
        /// Path of the object.
        object: String,
        /// Description of the fault.
        reason: String,
    },
    /// The entry with this index has a request that this version does not know.
    #[error("entry {0} of the log has an unknown request, and needs the version of Quorate that wrote it")]
    UnknownEntry(u64),
    /// The destination cannot be read. A later attempt may succeed.
    #[error("{0}")]
    Destination(crate::Error),
    /// Temporary files or the temporary store cannot be used.
    #[error("{0}")]
    Local(String),
}

impl Error {
    pub(crate) fn local(dir: &Path, error: io::Error) -> Error {
        Error::Local(format!("{}: {error}", dir.display()))
    }

    pub(crate) fn store(error: &dyn std::error::Error) -> Error {
        Error::Local(error.to_string())
    }
}

impl From<crate::Error> for Error {
    fn from(error: crate::Error) -> Error {
        match error {
            crate::Error::Object { object, reason } => Error::Damaged { object, reason },
            error => Error::Destination(error),
        }
    }
}

impl From<state_machine::Error> for Error {
    fn from(error: state_machine::Error) -> Error {
        match std::error::Error::source(&error) {
            Some(source) => Error::Local(format!("{error}: {source}")),
            None => Error::store(&error),
        }
    }
}

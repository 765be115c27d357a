//! The cause of a failed start or of a stop, which decides about a repair and about the advice.

use std::error::Error;
use std::fmt::Display;
use std::io;
use storage::ErrorKind;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that lose the cause of a failed start, which the simulator must find.
    pub enum CauseBug {
        /// A corrupt log counts as any other failure.
        DamagedLogOverlooked,
        /// A log that ends before its store counts as any other failure.
        MismatchOverlooked,
    }
}

/// The reason for a failure, as far as it has a remedy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The store or the log seems damaged. A diagnosis reads all files before anything is replaced.
    Damage,
    /// The log and the store end at positions that do not fit together.
    Mismatch,
    /// The disk is full, or its quota is used up.
    DiskFull,
    /// The process may not use a file.
    PermissionDenied,
}

/// A local failure that keeps its cause, while the layers above add to its message.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Fault {
    /// `None` if no remedy is known.
    pub cause: Option<Cause>,
    /// The text for the operator.
    pub message: String,
}

impl Fault {
    /// Returns a fault with a known cause.
    pub fn new(cause: Cause, message: impl Display) -> Fault {
        Fault {
            cause: Some(cause),
            message: message.to_string(),
        }
    }

    /// Returns a fault with the cause of `error`.
    pub fn of(error: &(dyn Error + 'static), message: impl Display) -> Fault {
        Fault {
            cause: Cause::of(error),
            message: message.to_string(),
        }
    }

    /// Returns a fault without a remedy.
    pub fn other(message: impl Display) -> Fault {
        Fault {
            cause: None,
            message: message.to_string(),
        }
    }
}

impl Cause {
    /// Returns the cause of an error, or of the first of its sources that has one. The errors of this crate convert into a
    /// [`Fault`] instead.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Cause> {
        std::iter::successors(Some(error), |error| (*error).source()).find_map(|error| {
            error
                .downcast_ref::<Fault>()
                .and_then(|fault| fault.cause)
                .or_else(|| of_log(error))
                .or_else(|| of_store(error))
                .or_else(|| of_system(error))
        })
    }

    /// Returns the cause in the operating system's message, for errors that have passed an interface with only a text.
    pub fn of_system_message(text: &str) -> Option<Cause> {
        of_kind(ErrorKind::of_system_message(text))
    }
}

fn of_kind(kind: Option<ErrorKind>) -> Option<Cause> {
    match kind? {
        ErrorKind::Damage => Some(Cause::Damage),
        ErrorKind::DiskFull => Some(Cause::DiskFull),
        ErrorKind::PermissionDenied => Some(Cause::PermissionDenied),
        _ => None,
    }
}

#[seeded_bug(CauseBug::DamagedLogOverlooked, Some(Cause::Damage) => None)]
#[seeded_bug(CauseBug::MismatchOverlooked, Some(Cause::Mismatch) => None)]
fn of_log(error: &(dyn Error + 'static)) -> Option<Cause> {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(wal::Error::Corrupt { .. }), _) => Some(Cause::Damage),
        (_, Some(raft_engine::Error::Contradiction(_))) => Some(Cause::Mismatch),
        _ => None,
    }
}

fn of_store(error: &(dyn Error + 'static)) -> Option<Cause> {
    use state_machine::Error::{Auth, Leases, Members, Meta};
    // A transparent variant hides its error from the chain of sources.
    match (error.downcast_ref(), error.downcast_ref(), error.downcast_ref()) {
        (Some(mvcc::Error::Storage(error)), ..) | (_, Some(snapshot::Error::Storage(error)), _) => {
            of_kind(error.kind())
        }
        (Some(mvcc::Error::Corrupt(_)), ..)
        | (_, Some(snapshot::Error::Corrupt(_)), _)
        | (
            ..,
            Some(Auth(_) | Leases(_) | Meta(_) | Members(state_machine::membership::Error::CorruptRow(_))),
        ) => Some(Cause::Damage),
        _ => of_kind(error.downcast_ref::<storage::Error>()?.kind()),
    }
}

fn of_system(error: &(dyn Error + 'static)) -> Option<Cause> {
    let error = error.downcast_ref::<io::Error>()?;
    // The chain of sources skips an error within an `io::Error` too.
    of_kind(ErrorKind::of_io(error)).or_else(|| Cause::of(error.get_ref()?))
}

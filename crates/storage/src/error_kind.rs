//! The kinds of error on which a member acts.

use crate::Error;
use std::fmt::Display;
use std::io;

/// A cause of an [`Error`] that has a remedy. An engine states it with [`Error::of_kind`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ErrorKind {
    /// Stored data is lost. The member verifies its files, and replaces them with a copy from another member.
    Damage,
    /// The disk is full, or its quota is used up. The member reports how much space is left.
    DiskFull,
    /// The process may not use a file. The member lists such files.
    PermissionDenied,
}

const DISK_FULL: &str = "No space left on device";
const PERMISSION_DENIED: &str = "Permission denied";

impl ErrorKind {
    /// Returns the kind of an error of the operating system. A failed read alone is no proof of damage.
    pub fn of_io(error: &io::Error) -> Option<ErrorKind> {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Some(ErrorKind::DiskFull),
            io::ErrorKind::PermissionDenied => Some(ErrorKind::PermissionDenied),
            _ => None,
        }
    }

    /// Returns the kind of the operating system's message within a text, for interfaces that return nothing else.
    #[doc(hidden)]
    pub fn of_system_message(text: &str) -> Option<ErrorKind> {
        if support::fs::mentions_full_disk(text) {
            return Some(ErrorKind::DiskFull);
        }
        // Some libraries print an `io::Error` in its debug format.
        let is_denied = text.contains(PERMISSION_DENIED) || text.contains("PermissionDenied");
        is_denied.then_some(ErrorKind::PermissionDenied)
    }
}

impl Error {
    /// Returns an error whose [`kind`](Error::kind) is `kind`. An engine needs this only if its `reason` has its own words
    /// in place of the operating system's message.
    pub fn of_kind(kind: ErrorKind, reason: impl Display) -> Error {
        let reason = reason.to_string();
        // `Error` cannot get another variant, so the system's message stands for the kind.
        let message = match kind {
            ErrorKind::Damage => return Error::Corrupt(reason),
            _ if ErrorKind::of_system_message(&reason) == Some(kind) => return Error::Engine(reason),
            ErrorKind::DiskFull => DISK_FULL,
            ErrorKind::PermissionDenied => PERMISSION_DENIED,
        };
        Error::Engine(format!("{reason}: {message}"))
    }

    /// Returns the kind, if it is one with a remedy.
    pub fn kind(&self) -> Option<ErrorKind> {
        match self {
            Error::Corrupt(_) => Some(ErrorKind::Damage),
            Error::Engine(reason) | Error::Open { reason, .. } => ErrorKind::of_system_message(reason),
            Error::Locked { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_can_state_each_kind_in_its_own_words() {
        for kind in [
            ErrorKind::Damage,
            ErrorKind::DiskFull,
            ErrorKind::PermissionDenied,
        ] {
            assert_eq!(Error::of_kind(kind, "MDB_FAILED").kind(), Some(kind));
        }
        assert_eq!(Error::Engine("the index is corrupt".to_owned()).kind(), None);
    }

    #[test]
    fn an_error_of_the_system_keeps_its_kind_as_a_text() {
        // ENOSPC and EACCES.
        for (number, kind) in [(28, ErrorKind::DiskFull), (13, ErrorKind::PermissionDenied)] {
            let error = io::Error::from_raw_os_error(number);
            assert_eq!(ErrorKind::of_io(&error), Some(kind));
            assert_eq!(Error::Engine(format!("{error:?}")).kind(), Some(kind));
            assert_eq!(
                Error::of_kind(kind, &error).to_string(),
                Error::Engine(error.to_string()).to_string()
            );
        }
    }
}

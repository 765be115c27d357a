//! Converts fjall's errors into those of the storage interface.

use fjall::{Error as Fjall, LsmError};
use std::path::Path;
use storage::Error;

/// Converts an error of a running store.
pub(crate) fn runtime_error(error: Fjall) -> Error {
    if is_corruption(&error) {
        Error::Corrupt(error.to_string())
    } else {
        Error::Engine(error.to_string())
    }
}

/// Converts an error that occurred while opening a store.
pub(crate) fn classify_open_error(path: &Path, error: Fjall) -> Error {
    match error {
        Fjall::Locked => Error::Locked {
            path: path.display().to_string(),
        },
        error if is_corruption(&error) => Error::Corrupt(format!("{}: {error}", path.display())),
        error => open_error(path, error),
    }
}

pub(crate) fn open_error(path: &Path, reason: impl ToString) -> Error {
    Error::Open {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}

fn is_corruption(error: &Fjall) -> bool {
    match error {
        // A table is shorter than its index says.
        Fjall::Storage(LsmError::Io(error)) => error.kind() == std::io::ErrorKind::UnexpectedEof,
        Fjall::Storage(error) => !matches!(error, LsmError::InvalidVersion(_)),
        Fjall::JournalRecovery(_) | Fjall::Decompress(_) | Fjall::InvalidTrailer => true,
        Fjall::InvalidTag(_) | Fjall::Unrecoverable => true,
        _ => false,
    }
}

//! Converts RocksDB's errors into those of the storage interface. RocksDB's C interface returns only a text, which
//! begins with the kind.

use rocksdb::ErrorKind;
use std::path::Path;
use storage::Error;

/// Converts an error of a running store.
pub fn runtime_error(error: rocksdb::Error) -> Error {
    match error.kind() {
        ErrorKind::Corruption => Error::Corrupt(error.into_string()),
        _ => Error::Engine(error.into_string()),
    }
}

/// Converts an error that occurred while opening a store.
pub fn classify_open_error(path: &Path, error: rocksdb::Error) -> Error {
    let text: &str = error.as_ref();
    // "While lock file: …" from another process, "lock hold by current process …" from this one.
    if error.kind() == ErrorKind::IOError && (text.contains("lock file") || text.contains("lock hold")) {
        return Error::Locked {
            path: path.display().to_string(),
        };
    }
    match error.kind() {
        ErrorKind::Corruption => Error::Corrupt(format!("{}: {text}", path.display())),
        _ => open_error(path, text),
    }
}

pub fn open_error(path: &Path, reason: impl ToString) -> Error {
    Error::Open {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}

//! Converts RocksDB's errors into those of the storage interface. RocksDB's C interface returns only a text, which
//! begins with the kind.

use rocksdb::ErrorKind;
use std::path::Path;
use storage::Error;

/// Converts an error of a running store.
pub fn runtime_error(error: rocksdb::Error) -> Error {
    error_of_text(error.into_string())
}

/// Converts the text of a status.
pub fn error_of_text(text: String) -> Error {
    match is_damage(&text) {
        true => Error::Corrupt(text),
        false => Error::Engine(text),
    }
}

/// Returns whether a text has a status that means lost data: a wrong checksum, an unreadable sector, or a missing table
/// or manifest. A failed write or sync does not.
pub fn is_damage(text: &str) -> bool {
    let is_read = text.contains("While pread") || text.contains("While reading file sequentially");
    let is_opened =
        text.contains("While open a file for random read") || text.contains("for sequentially reading");
    let is_data = text.contains(".sst") || text.contains("MANIFEST-");
    text.contains("Corruption: ")
        || (is_read && text.contains("Input/output error"))
        || (is_opened && is_data && text.contains("No such file or directory"))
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
    match is_damage(text) {
        true => Error::Corrupt(format!("{}: {text}", path.display())),
        false => open_error(path, text),
    }
}

pub fn open_error(path: &Path, reason: impl ToString) -> Error {
    Error::Open {
        path: path.display().to_string(),
        reason: reason.to_string(),
    }
}

//! Durable and best-effort operations on directories.

use std::fs;
use std::io;
use std::path::Path;
use support::fs::sync_parent;

/// Moves `from` to `to` on the same file system, durably. Replaces an existing `to`.
pub(crate) fn replace(from: &Path, to: &Path) -> io::Result<()> {
    remove(to)?;
    support::failpoint::point!("snapshotBeforeMoved");
    fs::rename(from, to)?;
    support::failpoint::point!("snapshotAfterMoved");
    sync_parent(from)?;
    sync_parent(to)
}

/// Removes a directory and everything in it. Succeeds if it does not exist.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Removes a directory that is no longer needed. A failure is only logged.
pub(crate) fn discard(path: &Path) {
    if let Err(error) = remove(path) {
        tracing::warn!(path = %path.display(), %error, "failed to remove directory");
    }
}

/// Returns the size in bytes of the files in a directory and below it, as far as they can be listed.
pub(crate) fn size(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => size(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.len()),
    });
    sizes.sum()
}

/// Removes everything in `path` except `keep`.
pub(crate) fn clear(path: &Path, keep: Option<&Path>) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if Some(entry.path().as_path()) == keep {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

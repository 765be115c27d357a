//! Checks of the store's directory.

use crate::error::open_error;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use storage::Result;

/// File that fjall writes last when it creates a store.
pub(crate) const MARKER: &str = "version";
pub(crate) const KEYSPACES: &str = "keyspaces";

/// Rejects directories with other contents, and cleans up a store whose creation was interrupted. fjall would create a
/// store among foreign files, but not over its own unfinished ones.
pub(crate) fn prepare(path: &Path) -> Result<()> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(open_error(path, e)),
    };
    let mut journals = Vec::new();
    for entry in entries {
        let entry = entry.map_err(|e| open_error(path, e))?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        match &*name {
            MARKER | KEYSPACES | "lock" | "lost+found" => {}
            _ if name.ends_with(".jnl") => journals.push(entry.path()),
            _ => {
                return Err(open_error(
                    path,
                    format!("the directory contains {name}, which does not belong to a store"),
                ));
            }
        }
    }
    if path.join(MARKER).try_exists().map_err(|e| open_error(path, e))? {
        return Ok(());
    }
    let unfinished = match fs::read_dir(path.join(KEYSPACES)) {
        Ok(mut keyspaces) => keyspaces.next().is_none(),
        Err(e) if e.kind() == io::ErrorKind::NotFound => true,
        Err(e) => return Err(open_error(path, e)),
    };
    if !unfinished {
        return Err(open_error(
            path,
            format!("the file {MARKER:?} is missing, but there is data"),
        ));
    }
    for journal in journals {
        fs::remove_file(journal).map_err(|e| open_error(path, e))?;
    }
    Ok(())
}

/// Returns the numbers of the journals, oldest first.
pub(crate) fn journal_numbers(path: &Path) -> io::Result<Vec<u64>> {
    let number = |name: &str| name.strip_suffix(".jnl")?.parse::<u64>().ok();
    let mut numbers = Vec::new();
    for entry in fs::read_dir(path)? {
        numbers.extend(entry?.file_name().to_str().and_then(number));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Returns the disk space of the journals. They are preallocated, so their length says little.
pub(crate) fn journal_bytes(path: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(".jnl") {
            match entry.metadata() {
                // `blocks` counts units of 512 bytes, whatever the block size of the file system is.
                Ok(metadata) => bytes += metadata.blocks() * 512,
                // The journal was removed after it was listed.
                Err(e) if e.kind() == io::ErrorKind::NotFound => {}
                Err(e) => return Err(e),
            }
        }
    }
    Ok(bytes)
}

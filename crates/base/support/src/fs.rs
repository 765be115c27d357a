//! Durable changes of directories.

use std::fs::File;
use std::io;
use std::path::Path;

/// Syncs a directory, which makes the names in it durable. An empty path is the current directory.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    let path = if path.as_os_str().is_empty() {
        Path::new(".")
    } else {
        path
    };
    File::open(path)?.sync_all()
}

/// Syncs the directory that contains `path`, which makes its name durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync_dir(path.parent().unwrap_or(Path::new("")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parents_of_relative_and_absolute_paths_are_synced() {
        for path in ["file", "./file", "/file", "/"] {
            sync_parent(Path::new(path)).expect(path);
        }
        assert!(sync_parent(Path::new("missing/file")).is_err());
    }
}

//! The directory of the members' files, temporary or kept.

use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

const PREFIX: &str = "quorate-dev-";
/// File that marks a temporary directory. The name alone could be that of a user's directory.
const TEMPORARY_FILE: &str = "temporary";

/// A directory that is locked by this process as long as this value lives.
pub(crate) struct Directory {
    path: PathBuf,
    is_kept: bool,
    /// The directory itself, locked. The kernel releases the lock when the process ends.
    _lock: File,
}

impl Directory {
    /// Creates a directory for data that is deleted at the end.
    pub(crate) fn temporary() -> Result<Directory, String> {
        let parent = std::env::temp_dir();
        let failed = |error| format!("cannot create a directory in {}: {error}", parent.display());
        loop {
            let path = tempfile::Builder::new()
                .prefix(PREFIX)
                .tempdir_in(&parent)
                .map_err(failed)?
                .keep();
            // Until the directory is locked, another run may consider it abandoned and delete it.
            if let Some(lock) = lock(&path).map_err(failed)?
                && path.exists()
            {
                fs::write(path.join(TEMPORARY_FILE), "").map_err(failed)?;
                return Ok(Directory {
                    path,
                    is_kept: false,
                    _lock: lock,
                });
            }
        }
    }

    /// Opens or creates a directory for data that is kept.
    pub(crate) fn kept(path: &Path) -> Result<Directory, String> {
        let shown = path.display();
        let failed = |error| format!("cannot use the directory {shown}: {error}");
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(failed)?;
        let path = fs::canonicalize(path).map_err(failed)?;
        let is_foreign = fs::read_dir(&path).map_err(failed)?.next().is_some()
            && !path.join(crate::addresses::NETWORK_FILE).exists();
        if is_foreign {
            return Err(format!(
                "the directory {shown} holds other files; name an empty one, or one that quorate dev --keep made"
            ));
        }
        match lock(&path).map_err(failed)? {
            Some(lock) => Ok(Directory {
                path,
                is_kept: true,
                _lock: lock,
            }),
            None => Err(format!(
                "another quorate dev uses the directory {shown}; end it, or name another one: --keep=DIR"
            )),
        }
    }

    /// Returns the path. That of a kept directory is absolute.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the file to which all members log.
    pub(crate) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    /// Returns whether the data is kept.
    pub(crate) fn is_kept(&self) -> bool {
        self.is_kept
    }

    /// Deletes the data unless it is kept. The members must have stopped.
    pub(crate) fn end(&self) -> io::Result<()> {
        if self.is_kept {
            return Ok(());
        }
        match fs::remove_dir_all(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns `~/.local/share/quorate/dev`, or the directory for such data that the environment sets.
pub(crate) fn default_kept() -> Result<PathBuf, String> {
    let absolute = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let data = absolute("XDG_DATA_HOME").or_else(|| Some(absolute("HOME")?.join(".local/share")));
    match data {
        Some(data) => Ok(data.join("quorate/dev")),
        None => Err("HOME is not set; name a directory: --keep=DIR".to_owned()),
    }
}

/// Deletes the directories of killed runs. Returns their paths.
pub(crate) fn remove_abandoned() -> Vec<PathBuf> {
    remove_abandoned_in(&std::env::temp_dir())
}

fn remove_abandoned_in(parent: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(parent) else {
        return Vec::new();
    };
    let is_abandoned = |path: &PathBuf| {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let is_ours = || {
            fs::symlink_metadata(path)
                .is_ok_and(|data| data.is_dir() && data.uid() == rustix::process::getuid().as_raw())
        };
        name.starts_with(PREFIX) && is_ours() && path.join(TEMPORARY_FILE).is_file()
    };
    let found = entries.flatten().map(|entry| entry.path()).filter(is_abandoned);
    found
        .filter(|path| {
            let lock = lock(path);
            matches!(lock, Ok(Some(_))) && fs::remove_dir_all(path).is_ok()
        })
        .collect()
}

/// Locks a directory. Returns `None` if another process holds the lock.
fn lock(path: &Path) -> io::Result<Option<File>> {
    let file = File::open(path)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(Some(file)),
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a run deletes the data of a running cluster, because its directory has the right name.
    #[test]
    fn only_unlocked_directories_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let make = |name: &str| {
            let path = parent.path().join(name);
            fs::create_dir_all(path.join("m1")).unwrap();
            fs::write(path.join(TEMPORARY_FILE), "").unwrap();
            path
        };
        let (dead, live, other) = (make("quorate-dev-a"), make("quorate-dev-b"), make("other"));
        fs::remove_file(make("quorate-dev-notes").join(TEMPORARY_FILE)).unwrap();
        let lock = lock(&live).unwrap();
        assert!(lock.is_some());
        assert_eq!(remove_abandoned_in(parent.path()), std::slice::from_ref(&dead));
        assert!(!dead.exists() && live.exists() && other.exists());
    }

    #[test]
    fn a_directory_with_other_files_is_refused() {
        let parent = tempfile::tempdir().unwrap();
        let first = Directory::kept(&parent.path().join("new")).unwrap();
        assert!(Directory::kept(first.path()).is_err_and(|error| error.contains("another quorate dev")));
        fs::write(parent.path().join("notes.txt"), "mine").unwrap();
        assert!(Directory::kept(parent.path()).is_err_and(|error| error.contains("other files")));
    }
}

//! Values that are built from files and rebuilt when the files change.

use crate::tls::Error;
use parking_lot::Mutex;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

/// A value built from files, with the state of the files before they were read.
#[derive(Debug)]
pub(crate) struct FileReloader<T> {
    files: Vec<PathBuf>,
    state: Mutex<State<T>>,
}

#[derive(Debug)]
struct State<T> {
    fingerprints: Vec<Option<FileFingerprint>>,
    value: Arc<T>,
}

/// Metadata that changes when a file is written or replaced. Timestamps alone are not sufficient: they have a
/// resolution of some milliseconds, and tools that copy files can set them back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct FileFingerprint {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl<T> FileReloader<T> {
    pub(crate) fn new(
        files: Vec<PathBuf>,
        make: impl FnOnce() -> Result<T, Error>,
    ) -> Result<FileReloader<T>, Error> {
        // Taken before the files are read, so that a concurrent change is detected by the next call.
        let fingerprints = fingerprints(&files);
        let value = Arc::new(make()?);
        let state = Mutex::new(State { fingerprints, value });
        Ok(FileReloader { files, state })
    }

    /// Creates a reloader for files that cannot be loaded yet. The next call of [`FileReloader::current`] tries again.
    pub(crate) fn unloaded(files: Vec<PathBuf>, placeholder: T) -> FileReloader<T> {
        let state = Mutex::new(State {
            fingerprints: Vec::new(),
            value: Arc::new(placeholder),
        });
        FileReloader { files, state }
    }

    /// Returns the value for the current files. `make` gets the previous value. After an error, the next call tries
    /// again.
    pub(crate) fn current(&self, make: impl FnOnce(&T) -> Result<T, Error>) -> Result<Arc<T>, Error> {
        let fingerprints = fingerprints(&self.files);
        let mut state = self.state.lock();
        if state.fingerprints != fingerprints {
            state.value = Arc::new(make(&state.value)?);
            state.fingerprints = fingerprints;
        }
        Ok(Arc::clone(&state.value))
    }

    /// Returns the last value without checking the files.
    pub(crate) fn last(&self) -> Arc<T> {
        Arc::clone(&self.state.lock().value)
    }
}

fn fingerprints(files: &[PathBuf]) -> Vec<Option<FileFingerprint>> {
    let fingerprint = |file: &PathBuf| {
        let metadata = std::fs::metadata(file).ok()?;
        Some(FileFingerprint {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        })
    };
    files.iter().map(fingerprint).collect()
}

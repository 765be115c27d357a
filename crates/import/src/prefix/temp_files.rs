//! Unnamed temporary files.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// A source of unnamed temporary files.
#[derive(Clone)]
pub struct TempFiles(Source);

#[derive(Clone)]
enum Source {
    Directory(PathBuf),
    Opened(Arc<Mutex<Vec<io::Result<File>>>>),
}

impl TempFiles {
    /// Creates each file in `dir` when it is needed.
    pub fn new(dir: &Path) -> TempFiles {
        TempFiles(Source::Directory(dir.to_owned()))
    }

    /// Creates all files at once, for a process that is about to lose the right to do so. A failure is only reported
    /// when its file is needed.
    pub(crate) fn opened(dir: &Path, count: usize) -> TempFiles {
        let files = (0..count).map(|_| tempfile::tempfile_in(dir)).collect();
        TempFiles(Source::Opened(Arc::new(Mutex::new(files))))
    }

    /// Returns an empty file.
    pub(crate) fn create(&self) -> io::Result<File> {
        match &self.0 {
            Source::Directory(dir) => tempfile::tempfile_in(dir),
            Source::Opened(files) => {
                let file = files.lock().unwrap_or_else(PoisonError::into_inner).pop();
                file.unwrap_or_else(|| Err(io::Error::other("no temporary file is left")))
            }
        }
    }
}

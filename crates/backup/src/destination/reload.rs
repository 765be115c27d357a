//! Storage that is opened again when a file with its key or its certificates changes.

use crate::Result;
use object_store::ObjectStore;
use parking_lot::Mutex;
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;

type Store = Arc<dyn ObjectStore>;
/// Inode, length and time of the last change of each file that exists.
type Versions = Vec<Option<(u64, u64, i64, i64)>>;

/// Storage, and the files that it was opened with.
pub(crate) struct Reloading {
    files: Vec<PathBuf>,
    open: Box<dyn Fn() -> Result<Store> + Send + Sync>,
    current: Mutex<(Versions, Store)>,
}

impl fmt::Debug for Reloading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.current.lock().1)
    }
}

impl Reloading {
    /// Opens the storage.
    #[cfg(any(test, feature = "cloud"))]
    pub(crate) fn new(
        files: Vec<PathBuf>,
        open: impl Fn() -> Result<Store> + Send + Sync + 'static,
    ) -> Result<Reloading> {
        Ok(Reloading {
            current: Mutex::new((versions(&files), open()?)),
            files,
            open: Box::new(open),
        })
    }

    /// Wraps storage that depends on no file.
    pub(crate) fn fixed(store: Store) -> Reloading {
        Reloading {
            files: Vec::new(),
            current: Mutex::new((Vec::new(), store.clone())),
            open: Box::new(move || Ok(store.clone())),
        }
    }

    /// Returns the storage for the newest valid files.
    pub(crate) fn get(&self) -> Store {
        let found = versions(&self.files);
        let mut current = self.current.lock();
        if current.0 != found {
            current.0 = found;
            match (self.open)() {
                Ok(store) => current.1 = store,
                Err(error) => {
                    tracing::warn!(%error, "cannot reload the credentials of the backup; using the previous ones");
                }
            }
        }
        current.1.clone()
    }
}

fn versions(files: &[PathBuf]) -> Versions {
    let version = |file: &PathBuf| {
        let data = std::fs::metadata(file).ok()?;
        Some((data.ino(), data.len(), data.ctime(), data.ctime_nsec()))
    };
    files.iter().map(version).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::memory::InMemory;

    #[test]
    fn only_a_changed_valid_file_replaces_the_storage() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        std::fs::write(&path, "first").unwrap();
        let read = path.clone();
        let store = Reloading::new(vec![path.clone()], move || {
            std::fs::read(&read)?;
            Ok(Arc::new(InMemory::new()))
        })
        .unwrap();
        let first = store.get();
        assert!(Arc::ptr_eq(&first, &store.get()));
        std::fs::remove_file(&path).unwrap();
        assert!(Arc::ptr_eq(&first, &store.get()));
        std::fs::write(&path, "second").unwrap();
        assert!(!Arc::ptr_eq(&first, &store.get()));
    }
}

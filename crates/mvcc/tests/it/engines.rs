//! Storage engines that lose unflushed data in a crash.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use storage::Backend;
use storage::memory::MemoryBackend;
use tempfile::TempDir;

/// An initially empty engine that can simulate a crash.
pub(crate) trait Engine: Sized {
    /// Whether unflushed batches may survive a crash.
    const KEEPS_SOME: bool;

    fn new() -> Self;

    fn handle(this: &Arc<Self>) -> Arc<dyn Backend>;

    /// Returns the engine as after a restart: everything up to the last flush, and the first `batches` after it.
    fn crash(&self, batches: usize) -> Self;
}

impl Engine for MemoryBackend {
    const KEEPS_SOME: bool = true;

    fn new() -> MemoryBackend {
        MemoryBackend::with_crash_points(10_000).with_purges()
    }

    fn handle(this: &Arc<MemoryBackend>) -> Arc<dyn Backend> {
        this.clone()
    }

    fn crash(&self, batches: usize) -> MemoryBackend {
        self.crash_after(batches)
    }
}

/// RocksDB in its own directory. It has no write-ahead log, and a test never fills its memtables.
pub(crate) struct RocksDb {
    store: Arc<dyn Backend>,
    path: PathBuf,
    restarts: u32,
    /// Directory for all restarts.
    scratch: Arc<TempDir>,
}

impl RocksDb {
    fn open(scratch: Arc<TempDir>, restarts: u32) -> RocksDb {
        let path = scratch.path().join(restarts.to_string());
        RocksDb {
            store: storage_rocksdb::open(&path, storage_rocksdb::Options::default()).unwrap(),
            path,
            restarts,
            scratch,
        }
    }
}

impl Engine for RocksDb {
    const KEEPS_SOME: bool = false;

    fn new() -> RocksDb {
        // Crashes are simulated by copies, so syncs to a disk would only take time.
        let scratch = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        RocksDb::open(Arc::new(scratch.unwrap()), 0)
    }

    fn handle(this: &Arc<RocksDb>) -> Arc<dyn Backend> {
        this.store.clone()
    }

    /// Copies the files while the store is still open.
    fn crash(&self, batches: usize) -> RocksDb {
        assert_eq!(batches, 0, "unflushed batches do not survive");
        let restarts = self.restarts + 1;
        let image = self.scratch.path().join(restarts.to_string());
        // A compaction may replace files between two copies, and no crash leaves such a mixture.
        while !copy_if_unchanged(&self.path, &image).unwrap() {}
        RocksDb::open(self.scratch.clone(), restarts)
    }
}

/// Copies a store's files. Returns false if they changed meanwhile.
fn copy_if_unchanged(store: &Path, image: &Path) -> io::Result<bool> {
    if image.exists() {
        fs::remove_dir_all(image)?;
    }
    fs::create_dir(image)?;
    let before = files(store)?;
    for name in before.keys() {
        match fs::copy(store.join(name), image.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            copied => copied?,
        };
    }
    Ok(files(store)? == before)
}

/// Returns names and sizes. They show any change, because the manifest grows with each change of the other files.
fn files(store: &Path) -> io::Result<BTreeMap<OsString, u64>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(store)? {
        let entry = entry?;
        match entry.metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            metadata => drop(found.insert(entry.file_name(), metadata?.len())),
        }
    }
    Ok(found)
}

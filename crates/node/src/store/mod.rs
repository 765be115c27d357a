//! The store in use, how much of it survives a crash, and the files of the stores that it replaced.

pub(crate) mod data_dir;
pub(crate) mod held_writes;

use held_writes::HeldWrites;
use model::LogIndex;
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::Backend;

/// Time for which the files of a replaced store are kept after its last reader.
const REMOVAL_DELAY: Duration = Duration::from_secs(30);

/// The store in use. An installed snapshot replaces it.
pub(crate) struct ActiveStore {
    backend: Mutex<Arc<dyn Backend>>,
    /// Applied writes that `backend` does not have yet.
    pub(crate) held: Arc<HeldWrites>,
    /// Highest applied index that survives a crash.
    durable_index: AtomicU64,
    /// Bytes applied since the last flush.
    unflushed_bytes: AtomicU64,
    /// Replaced stores whose files still exist.
    replaced: Mutex<Vec<ReplacedStore>>,
}

struct ReplacedStore {
    backend: Weak<dyn Backend>,
    files: PathBuf,
    unused_since: Option<Duration>,
}

impl ActiveStore {
    pub(crate) fn new(backend: Arc<dyn Backend>, held: Arc<HeldWrites>) -> ActiveStore {
        ActiveStore {
            backend: Mutex::new(backend),
            held,
            durable_index: AtomicU64::new(0),
            unflushed_bytes: AtomicU64::new(0),
            replaced: Mutex::default(),
        }
    }

    pub(crate) fn backend(&self) -> Arc<dyn Backend> {
        self.backend.lock().clone()
    }

    /// Replaces the store with that of a snapshot, and schedules the old one's `files` for removal.
    pub(crate) fn replace(&self, backend: Arc<dyn Backend>, files: PathBuf) {
        let old = std::mem::replace(&mut *self.backend.lock(), backend);
        self.replaced.lock().push(ReplacedStore {
            backend: Arc::downgrade(&old),
            files,
            unused_since: None,
        });
    }

    /// Returns the highest applied index that survives a crash.
    pub(crate) fn durable_index(&self) -> u64 {
        self.durable_index.load(Ordering::Acquire)
    }

    /// Records that the store was read from disk at `index`.
    pub(crate) fn set_durable(&self, index: u64) {
        self.durable_index.store(index, Ordering::Release);
    }

    /// Records applied bytes. Returns how many were applied since the last flush.
    pub(crate) fn add_unflushed(&self, bytes: u64) -> u64 {
        self.unflushed_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes
    }

    pub(crate) fn unflushed(&self) -> u64 {
        self.unflushed_bytes.load(Ordering::Relaxed)
    }

    /// Notices if the engine has flushed by itself, for example because its memory was full. Returns whether more is
    /// durable than before.
    pub(crate) fn update_durable(&self) -> Result<bool, state_machine::Error> {
        let backend = self.backend();
        let index = state_machine::ConsistentIndex::load_durable(&*backend)?;
        // An installed snapshot may have replaced the store; its index is higher and stays.
        if index.0 <= self.durable_index() || !Arc::ptr_eq(&backend, &self.backend()) {
            return Ok(false);
        }
        self.durable_index.fetch_max(index.0, Ordering::AcqRel);
        // Slightly too low, because some entries were applied since that flush.
        self.unflushed_bytes.store(0, Ordering::Relaxed);
        Ok(true)
    }

    /// Makes all entries up to `applied` durable, which must be applied already. Leaves out those whose writes are held.
    pub(crate) fn flush(&self, applied: LogIndex) -> storage::Result<()> {
        // Entries applied meanwhile may or may not be in the flush. The lock of the backend is not held, because an
        // installed snapshot may replace the store; its index is higher and stays.
        let applied = LogIndex(self.held.written(applied.0));
        let backend = self.backend();
        self.unflushed_bytes.store(0, Ordering::Relaxed);
        support::failpoint::point!("flushBefore");
        backend.flush()?;
        support::failpoint::point!("flushAfter");
        if Arc::ptr_eq(&backend, &self.backend()) {
            self.durable_index.fetch_max(applied.0, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Removes the files of replaced stores that have had no readers for some time. Returns whether any remain.
    pub(crate) fn remove_replaced(&self, now: Duration) -> bool {
        let mut replaced = self.replaced.lock();
        replaced.retain_mut(|store| {
            if store.backend.strong_count() > 0 {
                return true;
            }
            let unused_since = *store.unused_since.get_or_insert(now);
            if now < unused_since + REMOVAL_DELAY {
                return true;
            }
            support::failpoint::point!("storeBeforeRetired");
            if let Err(error) = std::fs::remove_dir_all(&store.files) {
                tracing::warn!(path = %store.files.display(), %error, "failed to remove the files of a replaced store; the next start removes them");
            }
            false
        });
        !replaced.is_empty()
    }
}

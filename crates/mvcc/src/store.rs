//! Handle to the store, shared by readers and background work.

use crate::compaction::floor::Floor;
use crate::compaction::purge::Purger;
use crate::compaction::waiters::Waiters;
use crate::counts::copies::CountHistory;
use crate::counts::index::KeyCountIndex;
use crate::counts::index_rows;
use crate::counts::page_cache::PageCountCache;
use crate::counts::size_split::{LiveSize, PublishedSplit};
use crate::format::meta::{CompactionProgress, STORE_META_KEY, StoreMeta};
use crate::history::gaps::Gaps;
use crate::history::index::HistoryIndex;
use crate::maintenance::hash_cache::HashCache;
use crate::row_cache::CachedBackend;
use crate::row_cache::load::CacheLoader;
use crate::{Error, Options, Result, Sizes, View, Writer};
use arc_swap::ArcSwap;
use bytes::Bytes;
use model::Revision;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use storage::{Backend, Batch, ColumnFamily};

/// Handle to the store: newest view, compaction, hashes, sizes. All clones refer to the same store.
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub options: Options,
    pub view: ArcSwap<View>,
    pub state: Mutex<WriterState>,
    pub hashes: HashCache,
    pub compaction_hash: AtomicBool,
    pub waiters: Waiters,
    /// These two are locked before `state`.
    pub purger: Mutex<Purger>,
    /// See [`Store::limit_obsolete_bytes`].
    pub(crate) obsolete_bytes_max: AtomicU64,
    pub loader: Mutex<CacheLoader>,
    pub revision_bytes_max: AtomicUsize,
    pub split: PublishedSplit,
    allocated: AtomicU64,
    in_use: AtomicU64,
    row_cache_bytes: AtomicU64,
    finished_compact_revision: AtomicI64,
}

/// Writer-side state. Hold the lock from deciding what to write until the batch is written and the new view is
/// published, so that commits and compaction steps never interleave.
pub(crate) struct WriterState {
    pub backend: CachedBackend,
    pub meta: StoreMeta,
    pub compaction: CompactionProgress,
    pub floor: Floor,
    /// Incremented when the backend is replaced, so that a compaction step begun on the old one is not applied to the
    /// new one.
    pub epoch: u64,
    /// Versions that the compaction in progress has removed in this process.
    pub removed: u64,
    /// Requested by [`Store::count_usage`].
    pub usage_starts: Option<Arc<Vec<Bytes>>>,
    /// Pin of new views.
    pub pin: Arc<()>,
    /// Pins of the views before the last compaction step.
    pub older_views: Vec<Weak<()>>,
    /// Batches of the next commit that the backend already has. Until that commit, no view may be published.
    pub spilled: u64,
    pub live: LiveSize,
    /// Compaction leaves obsolete log records to a purge, instead of deleting them.
    pub can_purge: bool,
}

impl Store {
    /// Opens the store in `backend`, which may be empty. Fills the row cache only if the store is small.
    /// A store of an older format gets the current one.
    ///
    /// Fails if the rows are corrupt or of a newer format.
    pub fn open(backend: Arc<dyn Backend>, options: Options) -> Result<(Store, Writer)> {
        let (state, view) = WriterState::load(backend, options)?;
        let shared = Arc::new(Shared {
            options,
            view: ArcSwap::from_pointee(view),
            hashes: HashCache::default(),
            compaction_hash: AtomicBool::new(options.compaction_hash),
            waiters: Waiters::default(),
            purger: Mutex::default(),
            obsolete_bytes_max: AtomicU64::new(u64::MAX),
            loader: Mutex::default(),
            revision_bytes_max: AtomicUsize::new(usize::MAX),
            split: PublishedSplit::default(),
            allocated: AtomicU64::new(0),
            in_use: AtomicU64::new(0),
            row_cache_bytes: AtomicU64::new(0),
            finished_compact_revision: AtomicI64::new(0),
            state: Mutex::new(state),
        });
        shared.update_stats(&shared.state.lock());
        shared.load_small_store()?;
        let writer = Writer::new(shared.clone());
        Ok((Store { shared }, writer))
    }

    /// Returns the newest committed state.
    pub fn view(&self) -> Arc<View> {
        self.shared.view.load_full()
    }

    /// Returns the logical sizes as of the last commit. Unlike file sizes, they start small, grow with every revision,
    /// and are the same for every engine.
    pub fn sizes(&self) -> Sizes {
        Sizes::new(
            self.shared.allocated.load(Ordering::Relaxed),
            self.shared.in_use.load(Ordering::Relaxed),
        )
    }

    /// Changes [`Options::compaction_hash`] for the compactions that have not begun.
    pub fn set_compaction_hash(&self, enabled: bool) {
        self.shared.compaction_hash.store(enabled, Ordering::Relaxed);
    }

    /// Limits the memory for the changes of one revision. A request that needs more is written in several batches, and
    /// [`Writer::commit`] leaves its changes out: see [`Writer::take_large_revision`]. There is no limit by default.
    #[doc(hidden)]
    pub fn limit_revision_bytes(&self, bytes: usize) {
        self.shared.revision_bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// Returns the limit of [`Store::limit_revision_bytes`].
    #[doc(hidden)]
    pub fn revision_bytes_max(&self) -> usize {
        self.shared.revision_bytes_max.load(Ordering::Relaxed)
    }

    /// Returns the memory of the row cache.
    pub fn row_cache_bytes(&self) -> u64 {
        self.shared.row_cache_bytes.load(Ordering::Relaxed)
    }

    /// Splits the key space at `starts`, which must be in order, and counts the changes of live keys in each part. Begins
    /// with the next commit, and again after the backend is replaced. See [`View::usage_changes`].
    pub fn count_usage(&self, starts: Vec<Bytes>) {
        self.shared.state.lock().usage_starts = Some(Arc::new(starts));
    }

    /// Reduces the allocated size to the size in use, after a defragmentation.
    pub fn reset_allocated_size(&self) -> Result<()> {
        let mut state = self.shared.state.lock();
        let meta = StoreMeta {
            allocated: state.in_use(),
            ..state.meta
        };
        if meta != state.meta {
            let mut batch = Batch::new();
            let row = if state.spilled > 0 {
                meta.encode_spilled()
            } else {
                meta.encode()
            };
            batch.put(ColumnFamily::Meta, STORE_META_KEY, row);
            state.backend.write(batch)?;
            state.meta = meta;
            self.shared.update_stats(&state);
        }
        Ok(())
    }
}

impl Shared {
    /// Publishes sizes and compaction progress, so that readers need not wait for the lock, which is held during disk
    /// writes.
    pub(crate) fn update_stats(&self, state: &WriterState) {
        self.allocated.store(state.meta.allocated, Ordering::Relaxed);
        self.row_cache_bytes
            .store(state.backend.cached_bytes() as u64, Ordering::Relaxed);
        self.in_use.store(state.in_use(), Ordering::Relaxed);
        self.split.set(state.live, state.in_use());
        self.finished_compact_revision
            .store(state.compaction.finished.0, Ordering::Release);
    }

    pub(crate) fn finished_compact_revision(&self) -> Revision {
        Revision(self.finished_compact_revision.load(Ordering::Acquire))
    }
}

impl WriterState {
    pub(crate) fn load(backend: Arc<dyn Backend>, options: Options) -> Result<(WriterState, View)> {
        crate::write::undo::roll_back(&*backend, options)?;
        StoreMeta::upgrade(&*backend)?;
        let snapshot = backend.snapshot()?;
        let meta = StoreMeta::load(&*snapshot)?;
        let compaction = CompactionProgress::load(&*snapshot)?;
        if compaction.finished > meta.compacted {
            return Err(Error::Corrupt(
                "compaction progress is beyond the compacted revision".into(),
            ));
        }
        let floor = Floor::load(&*snapshot, &meta, &compaction)?;
        let counts = KeyCountIndex::new(index_rows::load(&*snapshot)?);
        let can_purge = backend.extents(ColumnFamily::Log)?.is_some();
        let backend = CachedBackend::open(backend, options)?;
        let pin = Arc::new(());
        let view = View {
            history_index: Arc::new(HistoryIndex::new(meta.revision, &counts, options.row_cache_bytes)),
            counts,
            count_history: CountHistory::default(),
            snapshot: backend.snapshot()?,
            revision: meta.revision,
            compacted: meta.compacted,
            gaps: Gaps::load(&*snapshot)?,
            page_counts: Arc::new(PageCountCache::default()),
            usage: None,
            _pin: pin.clone(),
        };
        let state = WriterState {
            backend,
            meta,
            compaction,
            floor,
            epoch: 0,
            removed: 0,
            usage_starts: None,
            pin,
            older_views: Vec::new(),
            spilled: 0,
            live: LiveSize::default(),
            can_purge,
        };
        Ok((state, view))
    }

    /// Returns the pin of the views after a compaction step.
    pub(crate) fn next_pin(&mut self) -> Arc<()> {
        self.older_views.retain(|pin| pin.strong_count() > 0);
        self.older_views
            .push(Arc::downgrade(&std::mem::take(&mut self.pin)));
        self.pin.clone()
    }

    /// Returns the accounted size of all stored versions.
    pub(crate) fn in_use(&self) -> u64 {
        self.meta.written.saturating_sub(self.compaction.reclaimed)
    }
}

//! Handle to the store, shared by readers and background work.

use crate::compaction::Waiters;
use crate::count_history::CountHistory;
use crate::count_index::KeyCountIndex;
use crate::hash::HashCache;
use crate::history_index::HistoryIndex;
use crate::meta::{CompactionProgress, STORE_META_KEY, StoreMeta};
use crate::page_count_cache::PageCountCache;
use crate::purge::Purger;
use crate::row_cache::{CacheLoader, CachedBackend};
use crate::{Error, Result, View, Writer, count_index_rows};
use arc_swap::ArcSwap;
use bytes::Bytes;
use model::Revision;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use storage::{Backend, Batch, ColumnFamily};

/// Size from which storing a value twice, and again with each compaction of its key, costs more than an extra lookup
/// for each read.
const LARGE_VALUE_BYTES: u32 = 2 << 10;

/// Tuning options.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Keys per chunk of the key count index, which is in memory. Counting reads a chunk or two; smaller chunks take
    /// more memory. `None` lets the size grow with the store, from 32 to 512: 128 at a million keys.
    pub chunk_keys: Option<u32>,
    /// Size from which values are stored in the log only, so that each key in a response needs a lookup there. `None`
    /// means 2 KiB. May change each time the store is opened.
    pub large_value_bytes: Option<u32>,
    /// Whether each compaction computes etcd's compaction hash, which costs a pass over all live keys.
    pub compaction_hash: bool,
    /// Memory for the newest version of every key, without large values. A store that needs more caches its lowest keys.
    /// The index of the history may take an eighth more. See [`Store::cache_step`]. May change each time the store is opened.
    pub row_cache_bytes: usize,
}

impl Options {
    /// Returns the keys per chunk of the count index.
    pub(crate) fn keys_per_chunk(&self, counts: &KeyCountIndex) -> u64 {
        let chosen = self.chunk_keys.map(|keys| u64::from(keys.max(1)));
        chosen.unwrap_or_else(|| (counts.total().isqrt() / 8).clamp(32, 512))
    }

    pub(crate) fn large_value(&self) -> usize {
        self.large_value_bytes.unwrap_or(LARGE_VALUE_BYTES) as usize
    }
}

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
    pub loader: Mutex<CacheLoader>,
    pub allows_newest_format: AtomicBool,
    format: AtomicU8,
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
    can_purge: bool,
}

/// Sizes in bytes, like those of etcd's database file; see [`Store::sizes`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sizes {
    /// Size that the quota limits. Grows with every revision and shrinks by [`Store::reset_allocated_size`].
    pub allocated: u64,
    /// Part of `allocated` that holds data. Shrinks when compaction removes versions.
    pub in_use: u64,
}

impl Sizes {
    /// Sizes of an etcd without keys: the pages of a new bbolt file.
    const EMPTY: Sizes = Sizes {
        allocated: 20 << 10,
        in_use: 16 << 10,
    };
    /// Overhead of each version: its key in bbolt (17), the element's header (16), unfilled pages.
    const VERSION_BYTES: u64 = 48;

    /// Returns the accounted size of a version with a KeyValue of this length.
    pub(crate) fn of_version(kv_len: u64) -> u64 {
        kv_len + Sizes::VERSION_BYTES
    }

    pub(crate) fn new(allocated: u64, in_use: u64) -> Sizes {
        Sizes {
            allocated: Sizes::EMPTY.allocated + allocated.max(in_use),
            in_use: Sizes::EMPTY.in_use + in_use,
        }
    }
}

impl Store {
    /// Opens the store in `backend`, which may be empty. Fills the row cache only if the store is small.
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
            loader: Mutex::default(),
            allows_newest_format: AtomicBool::new(false),
            format: AtomicU8::new(0),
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

    /// Returns the format of the store.
    pub fn format(&self) -> u8 {
        self.shared.format.load(Ordering::Relaxed)
    }

    /// Lets the next commit change the store to [`FORMAT`](crate::FORMAT), which makes writes and compactions cheaper.
    /// Earlier versions open such a store only after [`downgrade`](crate::downgrade). Its space is freed by
    /// [`Store::purge_step`].
    pub fn allow_newest_format(&self, allowed: bool) {
        self.shared.allows_newest_format.store(allowed, Ordering::Relaxed);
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
            batch.put(ColumnFamily::Meta, STORE_META_KEY, meta.encode());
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
    pub fn update_stats(&self, state: &WriterState) {
        self.format.store(state.meta.format(), Ordering::Relaxed);
        self.allocated.store(state.meta.allocated, Ordering::Relaxed);
        self.row_cache_bytes
            .store(state.backend.cached_bytes() as u64, Ordering::Relaxed);
        self.in_use.store(state.in_use(), Ordering::Relaxed);
        self.finished_compact_revision
            .store(state.compaction.finished.0, Ordering::Release);
    }

    pub fn finished_compact_revision(&self) -> Revision {
        Revision(self.finished_compact_revision.load(Ordering::Acquire))
    }
}

impl WriterState {
    pub fn load(backend: Arc<dyn Backend>, options: Options) -> Result<(WriterState, View)> {
        let snapshot = backend.snapshot()?;
        let meta = StoreMeta::load(&*snapshot)?;
        let compaction = CompactionProgress::load(&*snapshot)?;
        if compaction.finished > meta.compacted {
            return Err(Error::Corrupt(
                "compaction progress is beyond the compacted revision".into(),
            ));
        }
        let counts = KeyCountIndex::new(count_index_rows::load(&*snapshot)?);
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
            page_counts: Arc::new(PageCountCache::default()),
            usage: None,
            _pin: pin.clone(),
        };
        let state = WriterState {
            backend,
            meta,
            compaction,
            epoch: 0,
            removed: 0,
            usage_starts: None,
            pin,
            older_views: Vec::new(),
            can_purge,
        };
        Ok((state, view))
    }

    /// Returns whether compaction leaves obsolete log records to a purge, instead of deleting them.
    pub fn leaves_obsolete_records(&self) -> bool {
        self.can_purge && self.meta.upgraded_at.is_some()
    }

    /// Returns the pin of the views after a compaction step.
    pub fn next_pin(&mut self) -> Arc<()> {
        self.older_views.retain(|pin| pin.strong_count() > 0);
        self.older_views
            .push(Arc::downgrade(&std::mem::take(&mut self.pin)));
        self.pin.clone()
    }

    /// Returns the accounted size of all stored versions.
    pub fn in_use(&self) -> u64 {
        self.meta.written.saturating_sub(self.compaction.reclaimed)
    }
}

//! The single writer, which commits the changes of many requests as one batch.

use super::import_rules::Imported;
use super::overlay::{Overlay, Version};
use super::prefetched::PrefetchedRows;
use super::undo;
use crate::change::{KeyChange, RevisionChanges};
use crate::compaction::floor::Floor;
use crate::counts::copies::CountHistory;
use crate::counts::index::KeyCountIndex;
use crate::counts::rebalance::ChangedChunks;
use crate::format::meta::{STORE_META_KEY, StoreMeta};
use crate::format::{EncodedChange, ReplacedRow, version_key, version_kind};
use crate::history::gaps::{self, Gaps, Past};
use crate::history::index::{HistoryIndex, Link};
use crate::history::key_span::KeySpan;
use crate::read::reader::Reader;
use crate::read::version::{Arena, Order};
use crate::row_cache::CacheWarmer;
use crate::store::{Shared, WriterState};
use crate::{DeletedKeysBug, Error, HistoryGapBug, MvccBug, Result, Sizes, Tx, UsageChanges, View};
use bytes::Bytes;
use model::{EventKind, KeyRange, Rejection, Revision, RevisionKey};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::{Backend, Batch, ColumnFamily};
use support::seeded_bugs::seeded_bug;

/// Returns the approximate memory of an uncommitted change whose new and previous version have `versions` bytes together.
fn change_bytes(key: &[u8], versions: usize) -> usize {
    600 + 3 * key.len() + versions
}

/// Collects the changes of many requests and commits them as one batch. Each store has one writer, owned by the apply
/// thread. After an error other than a rejection it rejects all writes, and the store must be reopened.
pub struct Writer {
    pub(crate) shared: Arc<Shared>,
    /// Committed state that the uncommitted changes build on. `None` while there are none: an unused snapshot would
    /// keep the engine from freeing what a compaction removes.
    base: Option<Arc<View>>,
    /// As of the last commit.
    committed: StoreMeta,
    /// Including finished requests that are not committed yet.
    pub(super) meta: StoreMeta,
    pub(super) floor: Floor,
    gaps: Gaps,
    /// Including uncommitted changes, before chunks are split or merged.
    counts: KeyCountIndex,
    pub(super) count_history: CountHistory,
    changed_chunks: ChangedChunks,
    pub(super) overlay: Overlay,
    /// From `base`.
    prefetched: PrefetchedRows,
    warmer: CacheWarmer,
    /// For the previous versions of changes.
    pub(super) arena: Arena,
    batch: Batch,
    /// Of the uncommitted changes.
    links: Vec<(RevisionKey, Link)>,
    /// Whether the uncommitted changes include an import, which may skip revisions or stop within one.
    pub(super) has_import: bool,
    /// Keys of the rows for puts that the uncommitted changes add to `versions`.
    entry_points: Vec<Bytes>,
    /// Tombstones that uncommitted puts replace, with their keys in `versions`. The commit moves them there, unless
    /// compaction has removed them meanwhile.
    replaced_tombstones: Vec<(Bytes, RevisionKey)>,
    pub(super) changes: Vec<Arc<RevisionChanges>>,
    /// Memory of the changes that the backend does not have yet.
    pub(super) unwritten_bytes: usize,
    /// The last revision that was too large for `changes`, until it is taken.
    pub(crate) large: Option<(Revision, KeySpan)>,
    pub(super) imported: Imported,
    /// Changes of live keys, if they are counted, and the request to do so.
    usage: Option<(UsageChanges, Arc<Vec<Bytes>>)>,
    /// What the uncommitted changes add to the accounted size of the live keys.
    live_change: i64,
    pub(super) failed: bool,
}

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>) -> Writer {
        let state = shared.state.lock();
        let (meta, floor, warmer) = (state.meta, state.floor, state.backend.warmer());
        drop(state);
        let counts = shared.view.load().counts.clone();
        let gaps = shared.view.load().gaps.clone();
        Writer {
            shared,
            gaps,
            base: None,
            committed: meta,
            meta,
            floor,
            counts,
            count_history: CountHistory::default(),
            changed_chunks: ChangedChunks::default(),
            overlay: Overlay::default(),
            prefetched: PrefetchedRows::default(),
            warmer,
            arena: Arena::default(),
            batch: Batch::new(),
            links: Vec::new(),
            has_import: false,
            entry_points: Vec::new(),
            replaced_tombstones: Vec::new(),
            changes: Vec::new(),
            unwritten_bytes: 0,
            large: None,
            imported: Imported::default(),
            usage: None,
            live_change: 0,
            failed: false,
        }
    }

    /// Begins a request. Its reads see all earlier requests, committed or not.
    pub fn begin(&mut self) -> Tx<'_> {
        let base = self.base();
        Tx::new(self, base)
    }

    /// Reads the newest versions of `keys` together, for the requests up to the next commit. Their disk reads then overlap.
    pub fn prefetch(&mut self, keys: &[Bytes]) {
        let base = self.base();
        self.prefetched.read(&*base.snapshot, keys);
    }

    /// Brings the cached rows of a few keys into the processor's cache, for the next requests. It then waits for the
    /// memory of all of them at once.
    pub fn warm(&self, keys: &[&[u8]]) {
        self.warmer.warm(keys);
    }

    /// Returns the open batch, for rows of other crates (leases, users, members, applied index).
    pub fn batch(&mut self) -> &mut Batch {
        &mut self.batch
    }

    /// Returns the newest revision, including finished requests that are not committed yet.
    pub fn revision(&self) -> Revision {
        self.meta.revision
    }

    /// Returns the oldest readable revision, including uncommitted compactions.
    pub fn compacted(&self) -> Revision {
        self.meta.compacted
    }

    /// Returns the last committed state.
    pub fn view(&self) -> Arc<View> {
        self.shared.view.load_full()
    }

    /// Returns the approximate memory use of the open batch, to decide when to commit.
    pub fn pending_bytes(&self) -> usize {
        self.batch.bytes()
    }

    /// Returns the limit of [`crate::Store::limit_revision_bytes`].
    #[doc(hidden)]
    pub fn revision_bytes_max(&self) -> usize {
        self.shared.revision_bytes_max.load(Ordering::Relaxed)
    }

    /// Returns whether that limit demands a commit before the next request.
    #[doc(hidden)]
    pub fn is_full(&self) -> bool {
        self.has_large_revision() || self.unwritten_bytes > self.revision_bytes_max()
    }

    fn has_large_revision(&self) -> bool {
        self.large
            .as_ref()
            .is_some_and(|(revision, _)| *revision > self.committed.revision)
    }

    /// Returns the memory for deleting the keys of a range, or for writing their values again. Stops counting above `max`.
    #[doc(hidden)]
    pub fn bytes_to_change(&mut self, range: &KeyRange, with_values: bool, max: usize) -> Result<usize> {
        let (base, mut bytes) = (self.base(), 0);
        let reader = self.reader(&base, self.meta.revision);
        reader.visit(range.bounds(), Order::Ascending, reader.revision, |key, found| {
            bytes += change_bytes(key, usize::from(with_values) * found.full_len());
            Ok(if bytes <= max {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        })?;
        Ok(bytes)
    }

    /// Returns the same as [`crate::Store::sizes`], but including uncommitted changes.
    pub fn sizes(&self) -> Sizes {
        let state = self.shared.state.lock();
        let in_use = self.meta.written.saturating_sub(state.compaction.reclaimed);
        Sizes::new(state.meta.allocated, in_use)
    }

    /// Makes `revision` the oldest readable one. [`crate::Store::compaction_step`] removes the obsolete versions later.
    ///
    /// Rejects a revision at or below the compacted one, and one in the future.
    pub fn compact(&mut self, revision: Revision) -> Result<()> {
        if revision <= self.meta.compacted {
            return Err(Rejection::Compacted.into());
        }
        if revision > self.meta.revision {
            return Err(Rejection::FutureRevision.into());
        }
        support::failpoint::point!("compactBeforeCommitScheduledCompact");
        self.meta.previous = self.meta.compacted;
        self.meta.compacted = revision;
        support::failpoint::point!("compactAfterCommitScheduledCompact");
        Ok(())
    }

    /// Continues at `revision`, because clients may have seen other writes with the revisions before it. Those count as
    /// compacted, and the history so far stays readable. Must be alone in its batch.
    pub fn skip_to(&mut self, revision: Revision, past: Past) -> Result<()> {
        let (last, compacted) = (self.meta.revision, self.meta.compacted);
        let marker = prost::Message::encode_to_vec(&model::pb::mvccpb::KeyValue {
            key: gaps::marker(revision).into(),
            create_revision: revision.0,
            mod_revision: revision.0,
            version: 1,
            ..Default::default()
        });
        for (sub, kind) in [(0, EventKind::Put), (1, EventKind::Delete)] {
            self.import(RevisionKey { main: revision, sub }, kind, &marker)?;
        }
        self.import_position(revision, compacted)?;
        self.gaps = self.gaps.with((last, revision), past, compacted);
        self.gaps.save(&mut self.batch);
        Ok(())
    }

    /// Records that clients may have seen other writes with the next revisions, in a history that is lost. Takes effect
    /// with the next commit that has rows.
    #[doc(hidden)]
    #[seeded_bug(HistoryGapBug::ForkIgnored, return)]
    pub fn note_fork(&mut self) {
        self.floor = Floor::after_fork(self.meta.revision);
    }

    /// Writes the open batch to the backend and publishes the new view. Returns the changes in revision order. Does
    /// nothing if there are no changes.
    #[seeded_bug(MvccBug::PrefetchedRowsKept, self.prefetched.clear() => ())]
    pub fn commit(&mut self) -> Result<Vec<Arc<RevisionChanges>>> {
        if self.failed {
            return Err(Error::Failed);
        }
        self.prefetched.clear();
        let result = self.write_batch();
        self.failed = result.is_err();
        result
    }

    fn take_batch(&mut self) -> Batch {
        self.unwritten_bytes = 0;
        let mut batch = std::mem::take(&mut self.batch);
        // In key order, each insert into the engine follows much of the path of the one before.
        self.entry_points.sort_unstable();
        for key in self.entry_points.drain(..) {
            batch.put(ColumnFamily::Versions, key, version_kind(EventKind::Put));
        }
        batch
    }

    /// Moves the uncommitted rows to the backend, with an [undo record](undo). Returns the new base, which only this
    /// writer may see.
    #[seeded_bug(DeletedKeysBug::SpilledKeySkipped, self.counts.clone() => base.counts.clone())]
    pub(super) fn spill(&mut self) -> Result<Arc<View>> {
        let (base, mut batch) = (self.base(), self.take_batch());
        let mut state = self.shared.state.lock();
        move_tombstones(&mut self.replaced_tombstones, &state, &mut batch);
        // Not the base: a compaction step may have removed rows since.
        let before = state.backend.snapshot()?;
        undo::add_record(
            &mut batch,
            self.overlay.rows().map(|(key, _)| key),
            &*before,
            state.spilled,
        )?;
        batch.put(ColumnFamily::Meta, STORE_META_KEY, state.meta.encode_spilled());
        state.spilled += 1;
        state.backend.engine().expect_burst();
        state.backend.commit(batch, self.overlay.rows())?;
        base.history_index.append(self.links.drain(..), base.compacted);
        self.overlay.clear();
        self.prefetched.clear();
        let view = View {
            snapshot: state.backend.snapshot()?,
            gaps: base.gaps.clone(),
            counts: self.counts.clone(),
            count_history: base.count_history.clone(),
            history_index: base.history_index.clone(),
            page_counts: base.page_counts.clone(),
            usage: None,
            _pin: state.pin.clone(),
            ..*base
        };
        Ok(self.base.insert(Arc::new(view)).clone())
    }

    fn write_batch(&mut self) -> Result<Vec<Arc<RevisionChanges>>> {
        if self.batch.is_empty() && self.meta == self.committed {
            self.base = None;
            return Ok(Vec::new());
        }
        let base = self.base();
        let mut batch = self.take_batch();
        let chunks = std::mem::take(&mut self.changed_chunks);
        if !chunks.is_empty() {
            let reader = self.reader(&base, self.meta.revision);
            self.counts = chunks.commit(&reader, self.chunk_keys(), &mut batch)?;
        }
        self.record_counts();

        support::failpoint::point!("beforeStartDBTxn");
        let mut state = self.shared.state.lock();
        support::failpoint::point!("afterStartDBTxn");
        let mut meta = self.meta;
        let in_use = meta.written.saturating_sub(state.compaction.reclaimed);
        meta.allocated = state.meta.allocated.max(in_use);
        move_tombstones(&mut self.replaced_tombstones, &state, &mut batch);
        undo::delete_records(&mut batch, state.spilled);
        if meta != state.meta {
            batch.put(ColumnFamily::Meta, STORE_META_KEY, meta.encode());
        }
        if self.floor != state.floor || meta.compacted != state.meta.compacted {
            self.floor.save(&meta, &state.compaction, &mut batch);
        }
        support::failpoint::point!("storeBeforeWrite");
        // Only the newest row of each key, in key order, which is the fastest for an LSM tree to ingest.
        state.backend.commit(batch, self.overlay.rows())?;
        state.spilled = 0;
        support::failpoint::point!("storeAfterWrite");
        if let Some(starts) = &state.usage_starts {
            let counted = self.usage.as_ref().map(|(_, request)| request);
            if counted.is_none_or(|counted| !Arc::ptr_eq(counted, starts)) {
                self.usage = Some((UsageChanges::new(starts), starts.clone()));
            }
        }
        // Compaction counts in the published view.
        if let Some((usage, _)) = &mut self.usage
            && let Some(published) = &self.shared.view.load().usage
            && published.is_same_count(usage)
        {
            usage.history_removed.clone_from(&published.history_removed);
        }
        let links = std::mem::take(&mut self.links);
        let history_index = if std::mem::take(&mut self.has_import) {
            let bytes = self.shared.options.row_cache_bytes;
            Arc::new(HistoryIndex::new(meta.revision, &self.counts, bytes))
        } else {
            base.history_index.append(links.into_iter(), meta.compacted);
            base.history_index.clone()
        };
        let view = Arc::new(View {
            history_index,
            snapshot: state.backend.snapshot()?,
            counts: self.counts.clone(),
            count_history: self.count_history.clone(),
            revision: meta.revision,
            compacted: meta.compacted,
            gaps: self.gaps.clone(),
            page_counts: base.page_counts.clone(),
            usage: self.usage.as_ref().map(|(changes, _)| Arc::new(changes.clone())),
            _pin: state.pin.clone(),
        });
        let has_written = meta.revision != state.meta.revision;
        (state.meta, state.floor) = (meta, self.floor);
        state.live.change += std::mem::take(&mut self.live_change);
        if has_written {
            support::failpoint::point!("beforeWritebackBuf");
        }
        self.shared.view.store(view);
        support::failpoint::point!("afterWritebackBuf");
        self.shared.update_stats(&state);
        drop(state);

        self.base = None;
        self.committed = meta;
        self.meta = meta;
        self.overlay.clear();
        Ok(std::mem::take(&mut self.changes))
    }

    /// Replaces the backend, for example by an installed snapshot, and drops uncommitted changes. Existing handles stay
    /// valid and return the new state with their next view. Views taken before still show the old state.
    #[seeded_bug(HistoryGapBug::FloorOutlivesStore, *state = new => { let own = state.floor; _; state.floor = own })]
    pub fn restore(&mut self, backend: Arc<dyn Backend>) -> Result<()> {
        let (new, view) = WriterState::load(backend, self.shared.options)?;
        let view = Arc::new(view);
        let mut state = self.shared.state.lock();
        let epoch = state.epoch + 1;
        let usage_starts = state.usage_starts.take();
        *state = new;
        (state.epoch, state.usage_starts) = (epoch, usage_starts);
        self.shared.view.store(view);
        self.shared.hashes.clear();
        self.shared.update_stats(&state);
        drop(state);
        self.shared
            .waiters
            .notify(self.shared.finished_compact_revision());
        *self = Writer::new(self.shared.clone());
        self.shared.load_small_store()
    }

    /// Only for requests: an import may commit in the middle of a revision.
    #[seeded_bug(MvccBug::CountsBackdated, last.revision => self.committed.revision)]
    fn record_counts(&mut self) {
        self.count_history.compact(self.meta.compacted);
        if self.has_large_revision() {
            return self
                .count_history
                .record(self.meta.revision, &self.counts, u32::MAX.into(), 0);
        }
        let Some(last) = self.changes.last() else { return };
        let changes: usize = self.changes.iter().map(|request| request.changes.len()).sum();
        // Undoing this many changes costs about as much as the scans at the ends of a range.
        let interval = 4 * self.chunk_keys();
        self.count_history
            .record(last.revision, &self.counts, changes as u64, interval);
    }

    fn chunk_keys(&self) -> u64 {
        self.shared.options.keys_per_chunk(&self.counts)
    }

    /// Returns the committed state that the uncommitted changes build on.
    pub(crate) fn base(&mut self) -> Arc<View> {
        self.base
            .get_or_insert_with(|| self.shared.view.load_full())
            .clone()
    }

    /// Returns a reader of `base` that includes the uncommitted changes.
    pub(crate) fn reader<'a>(&'a self, base: &'a View, revision: Revision) -> Reader<'a> {
        Reader {
            snapshot: &*base.snapshot,
            overlay: Some(&self.overlay),
            prefetched: Some(&self.prefetched),
            counts: &self.counts,
            snapshot_counts: &base.counts,
            count_history: &self.count_history,
            history_index: &base.history_index,
            page_counts: None,
            revision,
            compacted: self.meta.compacted,
            gaps: Gaps::NONE,
            memory: None,
        }
    }

    /// Adds a change to the open batch.
    pub(crate) fn add(
        &mut self,
        kind: EventKind,
        at: RevisionKey,
        superseded: Option<ReplacedRow>,
        encoded: EncodedChange,
        prev_kv: Bytes,
    ) -> Result<KeyChange> {
        self.unwritten_bytes += change_bytes(&encoded.key, encoded.kv.len() + prev_kv.len());
        let replaced = superseded.and_then(ReplacedRow::version);
        self.links.push((at, Link::new(at, replaced)));
        let is_live = kind == EventKind::Put;
        match (replaced, is_live) {
            (None, true) => self.changed_chunks.create(&mut self.counts, &encoded.key, at)?,
            (Some(_), false) => self.changed_chunks.delete(&mut self.counts, &encoded.key, at)?,
            (None, false) | (Some(_), true) => {}
        }
        let size = Sizes::of_version(encoded.kv.len() as u64);
        self.meta.written += size;
        self.live_change += if is_live { size as i64 } else { 0 };
        self.live_change -= replaced.map_or(0, |version| Sizes::of_version(version.kv_len) as i64);
        if let Some((usage, _)) = &mut self.usage {
            let before = replaced.map(|version| version.kv_len);
            usage.record(&encoded.key, before, encoded.kv.len() as u64, is_live);
        }
        self.batch.put(ColumnFamily::Log, encoded.log_key, encoded.log);
        if encoded.is_landmark {
            self.entry_points.push(version_key::encode(&encoded.key, at));
        }
        if let Some(ReplacedRow::Tombstone(at)) = superseded {
            self.replaced_tombstones
                .push((version_key::encode(&encoded.key, at), at));
        }
        let row = encoded.row;
        self.overlay.insert(encoded.key.clone(), Version { at, row });
        Ok(KeyChange {
            key: encoded.key,
            kind,
            sub: at.sub,
            event: encoded.event,
            kv: encoded.kv,
            prev_kv,
        })
    }
}

fn move_tombstones(tombstones: &mut Vec<(Bytes, RevisionKey)>, state: &WriterState, batch: &mut Batch) {
    for (key, tombstone) in tombstones.drain(..) {
        if !state.compaction.has_removed_delete(tombstone) {
            batch.put(ColumnFamily::Versions, key, version_kind(EventKind::Delete));
        }
    }
}

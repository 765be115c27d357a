//! Fills an empty store with the history of another one.
//!
//! The rows are those of [`Writer::import`](crate::Writer::import), except for the fences of the counts. But nobody reads the
//! store before it is complete, so the keys are counted once at the end, and a new key needs no lookup.

use super::import_rules::{Imported, superseded};
use crate::compaction::floor::Floor;
use crate::counts::index_rows;
use crate::counts::splitter::Splitter;
use crate::format::kv::Fields;
use crate::format::meta::{CompactionProgress, STORE_META_KEY, StoreMeta};
use crate::format::{ALL_ROWS, EncodedChange, ReplacedRow, Row, current_row, version_key, version_kind};
use crate::history::gaps::{Gaps, Past, marker};
use crate::{Error, HistoryGapBug, Options, Result, Sizes};
use bytes::Bytes;
use model::{EventKind, Revision, RevisionKey};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::mem;
use storage::{Backend, Batch, ColumnFamily};
use support::seeded_bugs::seeded_bug;

/// Size of a batch. It is copied twice on its way into the engine, and should stay in the processor's cache meanwhile.
const BATCH_BYTES: usize = if cfg!(debug_assertions) { 500 } else { 256 << 10 };
/// Memory for the rows that are sorted together. The smallest members import too.
const RUN_BYTES: usize = if cfg!(debug_assertions) { 2000 } else { 16 << 20 };
/// Memory of such a row, apart from its bytes.
const ROW_OVERHEAD_BYTES: usize = 200;
/// Bytes of the source for each byte of the filter, which gives 12 bits to a version of 200 bytes.
const SOURCE_BYTES_PER_FILTER_BYTE: u64 = 128;
const FILTER_BYTES_MAX: u64 = 32 << 20;

support::seeded_bugs::declare! {
    /// Bugs of a bulk load, which the comparison with the model must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum BulkLoadBug {
        /// A key whose row is in the engine counts as new.
        WrittenKeyForgotten,
        /// The last part of a run is not written.
        RunCutShort,
        /// Landmarks and replaced tombstones get no row in `versions`.
        VersionsMissing,
        /// The count index includes deleted keys.
        TombstonesCounted,
    }
}

/// A load in progress. After an error, or without [`BulkLoad::finish`], the store must be discarded.
pub struct BulkLoad<'a> {
    backend: &'a dyn Backend,
    meta: StoreMeta,
    imported: Imported,
    live_keys: u64,
    batch: Batch,
    /// The newest rows of `current`, and the rows of `versions`, that the engine does not have yet.
    current: HashMap<Bytes, Bytes>,
    versions: Vec<(Bytes, Bytes)>,
    run_bytes: usize,
    seen: KeyFilter,
    is_fork: bool,
    /// For each marker of a gap, the revision of the version before it, and its own.
    jumps: Vec<(Revision, Revision)>,
}

impl<'a> BulkLoad<'a> {
    /// Begins a load from a source of about this size. Returns `None` if the store is not empty.
    pub fn begin(backend: &'a dyn Backend, source_bytes: u64) -> Result<Option<BulkLoad<'a>>> {
        let snapshot = backend.snapshot()?;
        let meta = StoreMeta::load(&*snapshot)?;
        // An interrupted load leaves records, but no revision.
        let has_records = snapshot.scan(ColumnFamily::Log, ALL_ROWS)?.next()?.is_some();
        if has_records || meta.revision != Revision::EMPTY_STORE {
            return Ok(None);
        }
        Ok(Some(BulkLoad {
            backend,
            meta,
            imported: Imported::default(),
            live_keys: 0,
            batch: Batch::new(),
            current: HashMap::new(),
            versions: Vec::new(),
            run_bytes: 0,
            is_fork: false,
            jumps: Vec::new(),
            seen: KeyFilter::new((source_bytes / SOURCE_BYTES_PER_FILTER_BYTE).min(FILTER_BYTES_MAX)),
        }))
    }

    /// Adds the next version, by the rules of [`Writer::import`](crate::Writer::import).
    #[seeded_bug(HistoryGapBug::GapsNotImported, self.jumps.push(..) => ())]
    pub fn add(&mut self, at: RevisionKey, kind: EventKind, kv: &[u8]) -> Result<()> {
        let fields = self.imported.check(self.meta.revision, at, kind, kv)?;
        if at.main > self.meta.revision.next()
            && fields.key.starts_with(b"\0")
            && fields.key == marker(at.main)
        {
            self.jumps.push((self.meta.revision, at.main));
        }
        let superseded = self.find_superseded(fields.key)?;
        self.imported.add(at, kind, superseded);
        let change = EncodedChange::encode(kind, at, superseded, &fields);
        self.meta.revision = at.main;
        self.meta.written += Sizes::of_version(change.kv.len() as u64);
        self.live_keys += u64::from(kind == EventKind::Put);
        self.live_keys -= u64::from(superseded.and_then(ReplacedRow::version).is_some());
        if change.is_landmark {
            self.add_version(fields.key, at, EventKind::Put);
        }
        if let Some(ReplacedRow::Tombstone(deleted)) = superseded {
            self.add_version(fields.key, deleted, EventKind::Delete);
        }
        let row = current_row(&change.row, Options::default().large_value())?;
        // The key of the change would keep a large value in memory.
        let key = row.slice_ref(Fields::parse(Row::parse(&row)?.kv)?.key);
        self.run_bytes += row.len() + ROW_OVERHEAD_BYTES;
        self.current.insert(key, row);
        self.put(ColumnFamily::Log, change.log_key, change.log)?;
        if self.run_bytes >= RUN_BYTES {
            self.write_run()?;
        }
        Ok(())
    }

    /// Does what [`Writer::note_fork`](crate::Writer::note_fork) does, for the completed store.
    pub fn note_fork(&mut self) {
        self.is_fork = true;
    }

    /// Completes the store as [`Writer::import_position`](crate::Writer::import_position) does, without a flush. Passes each
    /// live key and its lease to `visit`, in key order. Returns their number.
    #[seeded_bug(BulkLoadBug::TombstonesCounted, row.is_live() => true)]
    pub fn finish(
        mut self,
        revision: Revision,
        compacted: Revision,
        visit: &mut dyn FnMut(&[u8], i64) -> Result<()>,
    ) -> Result<u64> {
        self.imported.set_position(&mut self.meta, revision, compacted)?;
        self.write_run()?;
        let chunk_keys = Options::default().keys_per_chunk_at(self.live_keys);
        let (mut splitter, mut total) = (Splitter::new(Bytes::new(), chunk_keys, chunk_keys), 0);
        let snapshot = self.backend.snapshot()?;
        let mut rows = snapshot.scan(ColumnFamily::Current, ALL_ROWS)?;
        while let Some((key, row)) = rows.next()? {
            let row = Row::parse(row)?;
            let is_live = row.is_live();
            if let Some((fence, count)) = splitter.push(key, is_live) {
                index_rows::put(&mut self.batch, &fence, count);
                self.write_batch_if_full()?;
            }
            if is_live {
                total += 1;
                visit(key, Fields::parse(row.kv)?.lease)?;
            }
        }
        if total != self.live_keys {
            let loaded = self.live_keys;
            return Err(Error::Corrupt(format!(
                "{loaded} keys were loaded, but the store has {total}"
            )));
        }
        if total > 0 {
            let (fence, count) = splitter.finish();
            index_rows::put(&mut self.batch, &fence, count);
        }
        self.meta.allocated = self.meta.written;
        if self.meta != StoreMeta::default() {
            self.batch
                .put(ColumnFamily::Meta, STORE_META_KEY, self.meta.encode());
        }
        let mut gaps = Gaps::default();
        for (last, end) in mem::take(&mut self.jumps)
            .into_iter()
            .filter(|(_, end)| *end >= compacted)
        {
            gaps = gaps.with((last.max(compacted), end), Past::Unknown, compacted);
            gaps.save(&mut self.batch);
        }
        let floor = if self.is_fork {
            Floor::after_fork(revision)
        } else {
            Floor::after_import(revision)
        };
        if floor.0 > Revision::EMPTY_STORE {
            floor.save(&self.meta, &CompactionProgress::default(), &mut self.batch);
        }
        self.write_batch()?;
        Ok(total)
    }

    #[seeded_bug(BulkLoadBug::WrittenKeyForgotten, self.backend.get(..)? => None::<Bytes>)]
    fn find_superseded(&mut self, key: &[u8]) -> Result<Option<ReplacedRow>> {
        if !self.seen.insert(key) {
            return Ok(None);
        }
        let row = match self.current.get(key) {
            Some(row) => Some(row.clone()),
            None => self.backend.get(ColumnFamily::Current, key)?,
        };
        row.as_deref().map(superseded).transpose()
    }

    #[seeded_bug(BulkLoadBug::VersionsMissing, return)]
    fn add_version(&mut self, key: &[u8], at: RevisionKey, kind: EventKind) {
        self.run_bytes += key.len() + ROW_OVERHEAD_BYTES;
        self.versions
            .push((version_key::encode(key, at), version_kind(kind)));
    }

    /// Writes the collected rows in key order, which is the fastest for an LSM tree to ingest.
    #[seeded_bug(BulkLoadBug::RunCutShort, self.write_batch() => { self.batch = Batch::new(); Ok(()) })]
    fn write_run(&mut self) -> Result<()> {
        self.run_bytes = 0;
        for (family, mut rows) in [
            (ColumnFamily::Current, Vec::from_iter(self.current.drain())),
            (ColumnFamily::Versions, mem::take(&mut self.versions)),
        ] {
            rows.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
            for (key, value) in rows {
                self.put(family, key, value)?;
            }
        }
        self.write_batch()
    }

    fn put(&mut self, family: ColumnFamily, key: Bytes, value: Bytes) -> Result<()> {
        self.batch.put(family, key, value);
        self.write_batch_if_full()
    }

    fn write_batch_if_full(&mut self) -> Result<()> {
        if self.batch.bytes() >= BATCH_BYTES {
            self.write_batch()?;
        }
        Ok(())
    }

    fn write_batch(&mut self) -> Result<()> {
        if !self.batch.is_empty() {
            self.backend.write(mem::take(&mut self.batch))?;
        }
        Ok(())
    }
}

/// A Bloom filter that has the bits of each key in one word, so that a key costs one cache miss.
struct KeyFilter(Vec<u64>);

impl KeyFilter {
    fn new(bytes: u64) -> KeyFilter {
        KeyFilter(vec![0; bytes as usize / size_of::<u64>() + 1])
    }

    /// Adds a key. Returns false only if it is new.
    fn insert(&mut self, key: &[u8]) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        let hash = hasher.finish();
        let bits = (0..5).fold(0u64, |bits, part| bits | 1 << ((hash >> (6 * part)) % 64));
        let at = (hash >> 32) as usize % self.0.len();
        let before = self.0[at];
        self.0[at] |= bits;
        before & bits == bits
    }
}

//! Store of a simulated member: the in-memory engine, with a digest of the replicated state after every batch.

use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::hash::Hasher;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Extent, KeyFilter, Op, Result, Sizes, Snapshot};
use support::mix;
use support::seeded_bugs::SeededBug;

/// Number of batches after a flush that can each be the last before a crash. All later batches are lost together.
const CRASH_POINTS: usize = 64;

/// Number of batches and flushes after which the store flushes by itself, like an engine whose memory is full.
const BATCHES_PER_AUTOMATIC_FLUSH: u64 = 150;

/// File in a store's directory with the ID of its simulated store.
pub(crate) const NAME: &str = "sim-id";
/// File in a checkpoint with its digest.
const DIGEST: &str = "sim-digest";

/// Digest of the replicated state. Equal on all members at the same applied index.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Digest {
    /// Sum over all changes of keys ever written.
    pub log: u64,
    /// Sum over leases, users, roles, members, alarms and revisions. Excludes data that compactions remove.
    pub rest: u64,
}

/// Applied index, and the digest after it.
pub(crate) type AppliedDigest = (u64, Digest);

/// All stores of one member. They outlive its process.
#[derive(Default)]
pub(crate) struct Stores {
    stores: Mutex<BTreeMap<u64, Arc<SimStore>>>,
    applied_digests: Arc<Mutex<Vec<AppliedDigest>>>,
    next: Mutex<u64>,
    /// ID of the store opened last.
    current: Mutex<u64>,
    /// Called after a store was opened.
    observer: Mutex<Option<crate::world::disk::Observer>>,
}

impl Stores {
    /// Opens the store in a directory: the existing one, a copy of a checkpoint, or a new one.
    pub(crate) fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        let failed = |error: std::io::Error| storage::Error::Engine(error.to_string());
        let id = fs::read_to_string(dir.join(NAME)).ok();
        let known = id.and_then(|id| {
            let id = id.parse().ok()?;
            Some((id, self.stores.lock().get(&id)?.clone()))
        });
        if let Some((id, store)) = known {
            *self.current.lock() = id;
            return Ok(store);
        }
        let digest = fs::read_to_string(dir.join(DIGEST)).ok();
        let digest = digest.and_then(|text| {
            let (log, rest) = text.split_once(' ')?;
            Some(Digest {
                log: log.parse().ok()?,
                rest: rest.parse().ok()?,
            })
        });
        let (rows, points) = match digest {
            Some(_) => (MemoryBackend::open(dir)?, 0),
            None => (MemoryBackend::with_crash_points(CRASH_POINTS), CRASH_POINTS),
        };
        let store = SimStore::with_rows(
            rows,
            points,
            digest.unwrap_or_default(),
            self.applied_digests.clone(),
        );
        let id = {
            let mut next = self.next.lock();
            *next += 1;
            *next
        };
        fs::write(dir.join(NAME), id.to_string()).map_err(failed)?;
        self.stores.lock().insert(id, store.clone());
        *self.current.lock() = id;
        let observer = self.observer.lock().clone();
        if let Some(observer) = observer {
            observer();
        }
        Ok(store)
    }

    /// Registers a callback for newly opened stores.
    pub(crate) fn observe(&self, observer: crate::world::disk::Observer) {
        *self.observer.lock() = Some(observer);
    }

    /// Returns a number that grows with every write and flush.
    pub(crate) fn generation(&self) -> u64 {
        let stores = self.stores.lock();
        stores
            .values()
            .map(|store| store.changes.load(Ordering::Relaxed))
            .sum()
    }

    /// Returns the highest index ever applied.
    pub(crate) fn applied(&self) -> u64 {
        let stores = self.stores.lock();
        let applied = stores.values().map(|store| store.applied.load(Ordering::Relaxed));
        applied.max().unwrap_or(0)
    }

    /// Returns a copy of the stores as [`Stores::crash`] would leave them.
    pub(crate) fn crashed(&self, kept: usize) -> Stores {
        let applied_digests = Arc::default();
        let stores = self.stores.lock();
        let stores = stores
            .iter()
            .map(|(id, store)| (*id, store.crash(kept, &applied_digests)));
        Stores {
            stores: Mutex::new(stores.collect()),
            applied_digests,
            next: Mutex::new(*self.next.lock()),
            current: Mutex::new(*self.current.lock()),
            observer: Mutex::default(),
        }
    }

    /// Returns applied index and digest of the store opened last.
    pub(crate) fn state(&self) -> Option<AppliedDigest> {
        let store = self.stores.lock().get(&*self.current.lock())?.clone();
        let index = store.rows.get(ColumnFamily::Meta, b"applied_index").ok()??;
        let index = index[..].try_into().ok().map(u64::from_be_bytes)?;
        Some((index, store.digests.lock().current))
    }

    /// Simulates a crash: only `kept` batches after the last flush survive.
    pub(crate) fn crash(&self, kept: usize) {
        for store in self.stores.lock().values_mut() {
            *store = store.crash(kept, &self.applied_digests);
        }
    }

    /// Returns the digests recorded since the last call.
    pub(crate) fn take_applied_digests(&self) -> Vec<AppliedDigest> {
        std::mem::take(&mut *self.applied_digests.lock())
    }
}

/// In-memory store that maintains its digest.
pub(crate) struct SimStore {
    rows: MemoryBackend,
    /// Number of batches after a flush that can each be the last before a crash.
    points: usize,
    digests: Mutex<Digests>,
    applied_digests: Arc<Mutex<Vec<AppliedDigest>>>,
    changes: AtomicU64,
    applied: AtomicU64,
    /// Applied index of the last batch, held back by a seeded bug.
    delayed_index: Mutex<Vec<Op>>,
}

impl SimStore {
    /// Replaces the applied index in the batch by that of the previous batch (seeded bug).
    fn delay_applied_index(&self, batch: Batch) -> Batch {
        let is_index = |op: &Op| matches!(op, Op::Put(ColumnFamily::Meta, key, _) if matches!(&key[..], b"applied_index" | b"applied_term"));
        let (index, rest): (Vec<Op>, Vec<Op>) = batch.ops().iter().cloned().partition(is_index);
        let delayed_index = match index.is_empty() {
            true => Vec::new(),
            false => std::mem::replace(&mut *self.delayed_index.lock(), index),
        };
        let mut changed = Batch::new();
        for op in rest.into_iter().chain(delayed_index) {
            match op {
                Op::Put(family, key, value) => changed.put(family, key, value),
                Op::Delete(family, key) => changed.delete(family, key),
                Op::DeleteRange(family, start, end) => changed.delete_range(family, start, end),
            }
        }
        changed
    }

    fn without_leases(&self) -> Result<MemoryBackend> {
        let copy = MemoryBackend::new();
        let snapshot = self.rows.snapshot()?;
        let mut batch = Batch::new();
        for family in ColumnFamily::ALL {
            if matches!(family, ColumnFamily::Lease | ColumnFamily::LeaseKeys) {
                continue;
            }
            let mut cursor =
                snapshot.scan(family, (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded))?;
            while let Some((key, value)) = cursor.next()? {
                batch.put(family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            }
        }
        copy.write(batch)?;
        Ok(copy)
    }
}

#[derive(Clone, Default)]
struct Digests {
    current: Digest,
    flushed: Digest,
    unflushed: VecDeque<Digest>,
}

impl SimStore {
    fn with_rows(
        rows: MemoryBackend,
        points: usize,
        digest: Digest,
        applied_digests: Arc<Mutex<Vec<AppliedDigest>>>,
    ) -> Arc<SimStore> {
        let digests = Digests {
            current: digest,
            flushed: digest,
            unflushed: VecDeque::new(),
        };
        Arc::new(SimStore {
            rows: rows.with_purges(),
            points,
            delayed_index: Mutex::default(),
            digests: Mutex::new(digests),
            applied_digests,
            changes: AtomicU64::new(0),
            applied: AtomicU64::new(0),
        })
    }

    fn crash(&self, kept: usize, applied_digests: &Arc<Mutex<Vec<AppliedDigest>>>) -> Arc<SimStore> {
        let digests = self.digests.lock();
        let kept = kept.min(digests.unflushed.len());
        let digest = match kept {
            0 => digests.flushed,
            kept => digests.unflushed[kept - 1],
        };
        SimStore::with_rows(
            self.rows.crash_after(kept),
            self.points,
            digest,
            applied_digests.clone(),
        )
    }

    fn digest(&self, batch: &Batch, mut digest: Digest) -> Result<(Digest, Option<u64>)> {
        let mut index = None;
        // Rows changed earlier in this batch.
        let mut changed_rows: BTreeMap<(ColumnFamily, Bytes), Option<Bytes>> = BTreeMap::new();
        for op in batch.ops() {
            match op {
                Op::Put(ColumnFamily::Log, key, value) => {
                    digest.log = digest.log.wrapping_add(hash(ColumnFamily::Log, key, value));
                }
                // A compaction leaves the digest alone. But a change beyond the store's revision has never happened.
                Op::Delete(ColumnFamily::Log, key) => {
                    if let Some(head) = self.rows.get(ColumnFamily::Meta, b"mvcc/head")?
                        && key[..8] > head[1..9]
                        && let Some(value) = self.rows.get(ColumnFamily::Log, key)?
                    {
                        digest.log = digest.log.wrapping_sub(hash(ColumnFamily::Log, key, &value));
                    }
                }
                Op::Put(family, key, value) if is_replicated(*family, key) => {
                    self.replace(&mut digest, &mut changed_rows, *family, key, Some(value))?;
                }
                Op::Put(ColumnFamily::Meta, key, value) if &key[..] == b"applied_index" => {
                    index = value[..].try_into().ok().map(u64::from_be_bytes);
                }
                Op::Delete(family, key) if is_replicated(*family, key) => {
                    self.replace(&mut digest, &mut changed_rows, *family, key, None)?;
                }
                Op::DeleteRange(family, start, end) if is_replicated(*family, start) => {
                    let snapshot = self.rows.snapshot()?;
                    let bounds = (
                        std::ops::Bound::Included(&start[..]),
                        std::ops::Bound::Excluded(&end[..]),
                    );
                    let mut keys = Vec::new();
                    let mut cursor = snapshot.scan(*family, bounds)?;
                    while let Some((key, _)) = cursor.next()? {
                        keys.push(Bytes::copy_from_slice(key));
                    }
                    let added = changed_rows
                        .keys()
                        .filter(|(f, key)| f == family && key >= start && key < end);
                    keys.extend(added.map(|(_, key)| key.clone()));
                    for key in keys {
                        self.replace(&mut digest, &mut changed_rows, *family, &key, None)?;
                    }
                }
                _ => {}
            }
        }
        Ok((digest, index))
    }

    fn replace(
        &self,
        digest: &mut Digest,
        changed_rows: &mut BTreeMap<(ColumnFamily, Bytes), Option<Bytes>>,
        family: ColumnFamily,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<()> {
        let place = (family, key.clone());
        let old = match changed_rows.get(&place) {
            Some(old) => old.clone(),
            None => self.rows.get(family, key)?,
        };
        if let Some(old) = old {
            digest.rest = digest.rest.wrapping_sub(row_hash(family, key, &old));
        }
        if let Some(value) = value {
            digest.rest = digest.rest.wrapping_add(row_hash(family, key, value));
        }
        changed_rows.insert(place, value.cloned());
        Ok(())
    }
}

/// Rejects batches that change both keys and permissions.
///
/// Readers take them from two places, which a batch updates one after the other. They could then read new keys with old
/// permissions. A single-threaded run cannot show this.
fn check_auth_separate(batch: &Batch) -> Result<()> {
    let touches = |wanted: ColumnFamily| {
        batch.ops().iter().any(|op| match op {
            Op::Put(family, ..) | Op::Delete(family, _) | Op::DeleteRange(family, ..) => *family == wanted,
        })
    };
    match touches(ColumnFamily::Auth) && touches(ColumnFamily::Log) {
        true => Err(storage::Error::Engine(
            "batch changes both keys and permissions".to_owned(),
        )),
        false => Ok(()),
    }
}

/// Returns whether a row is equal on all members. Compaction progress differs between members. Current values, versions
/// and counts derive from the log.
fn is_replicated(family: ColumnFamily, key: &[u8]) -> bool {
    match family {
        ColumnFamily::Lease | ColumnFamily::LeaseKeys | ColumnFamily::Auth | ColumnFamily::Members => true,
        ColumnFamily::Meta if key.starts_with(b"mvcc/deleted") => false,
        // Any member may forget the checkpoints of leases.
        ColumnFamily::Meta if key.starts_with(lease::CHECKPOINT_PREFIX) => false,
        ColumnFamily::Meta => !matches!(
            key,
            b"mvcc/sweep"
                | b"mvcc/floor"
                | b"mvcc/separated"
                | b"mvcc/inline"
                | b"applied_index"
                | b"applied_term"
                | b"terms"
                | b"changes-known"
        ),
        ColumnFamily::Current | ColumnFamily::Log | ColumnFamily::Versions | ColumnFamily::Counts => false,
    }
}

/// Hashes the replicated part of a row. The MVCC head also contains the format of this member's store, and the highest
/// size that it has reached.
fn row_hash(family: ColumnFamily, key: &[u8], value: &[u8]) -> u64 {
    if family != ColumnFamily::Meta || key != b"mvcc/head" {
        return hash(family, key, value);
    }
    let part = &value[1..value.len().min(33)];
    // The head of an empty store means the same as no head.
    match part == [1, -1, -1, 0].map(i64::to_be_bytes).as_flattened() {
        true => 0,
        false => hash(family, key, part),
    }
}

fn hash(family: ColumnFamily, key: &[u8], value: &[u8]) -> u64 {
    // SipHash with fixed keys.
    #[expect(
        deprecated,
        reason = "the one hasher of the standard library that is the same in every process"
    )]
    let mut hasher = std::hash::SipHasher::new_with_keys(family as u64, key.len() as u64);
    hasher.write(key);
    hasher.write(value);
    mix(hasher.finish())
}

impl Backend for SimStore {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.rows.get(family, key)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.rows.get_durable(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.rows.snapshot()
    }

    fn write(&self, batch: Batch) -> Result<()> {
        let mut digests = self.digests.lock();
        let batch = match SeededBug::AppliedIndexLate.is_on() {
            true => self.delay_applied_index(batch),
            false => batch,
        };
        check_auth_separate(&batch)?;
        let (digest, index) = self.digest(&batch, digests.current)?;
        self.rows.write(batch)?;
        digests.current = digest;
        if digests.unflushed.len() < self.points {
            digests.unflushed.push_back(digest);
        }
        drop(digests);
        let changes = self.changes.fetch_add(1, Ordering::Relaxed) + 1;
        if let Some(index) = index {
            self.applied.fetch_max(index, Ordering::Relaxed);
            self.applied_digests.lock().push((index, digest));
        }
        if changes.is_multiple_of(BATCHES_PER_AUTOMATIC_FLUSH) {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        let mut digests = self.digests.lock();
        self.rows.flush()?;
        self.changes.fetch_add(1, Ordering::Relaxed);
        digests.flushed = digests.current;
        digests.unflushed.clear();
        Ok(())
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        let digest = self.digests.lock().current;
        match SeededBug::SnapshotWithoutLeases.is_on() {
            true => self.without_leases()?.checkpoint(dir)?,
            false => self.rows.checkpoint(dir)?,
        }
        fs::write(dir.join(DIGEST), format!("{} {}", digest.log, digest.rest))
            .map_err(|error| storage::Error::Engine(error.to_string()))
    }

    fn defragment(&self) -> Result<()> {
        self.rows.defragment()
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.rows.extents(family)
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.rows.purge(family, keys, keep)
    }

    fn sizes(&self) -> Result<Sizes> {
        self.rows.sizes()
    }
}

//! Purges that the engine does not carry out at the first call.

use crate::support::{OPTIONS, bytes};
use bytes::Bytes;
use mvcc::{PurgeProgress, Store};
use std::ops::Bound::Unbounded;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, Mutex};
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Error, Extent, KeyFilter, Result, Sizes, Snapshot};

/// Returns the given results instead of its first purges.
struct Refusing(MemoryBackend, Mutex<Vec<Result<bool>>>);

impl Backend for Refusing {
    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        let refusal = self.1.lock().unwrap().pop();
        refusal.unwrap_or_else(|| self.0.try_purge(family, keys, keep))
    }
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(family, key)
    }
    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get_durable(family, key)
    }
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.0.snapshot()
    }
    fn write(&self, batch: Batch) -> Result<()> {
        self.0.write(batch)
    }
    fn flush(&self) -> Result<()> {
        self.0.flush()
    }
    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.0.checkpoint(dir)
    }
    fn defragment(&self) -> Result<()> {
        self.0.defragment()
    }
    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.0.extents(family)
    }
    fn sizes(&self) -> Result<Sizes> {
        self.0.sizes()
    }
}

/// Compacts 100 versions of a key, purges until the store is idle, and returns the number of records that remain.
fn records_left(refusals: Vec<Result<bool>>) -> usize {
    let backend = Arc::new(Refusing(MemoryBackend::new().with_purges(), Mutex::new(refusals)));
    let (store, mut writer) = Store::open(backend.clone(), OPTIONS).unwrap();
    for version in 1..=100 {
        let mut tx = writer.begin();
        tx.put(bytes("key"), bytes("value"), 0).unwrap();
        let revision = tx.finish();
        if version == 100 {
            writer.compact(revision).unwrap();
        }
        writer.commit().unwrap();
    }
    while store.compaction_pending() {
        store.compaction_step(100).unwrap();
    }
    backend.flush().unwrap();
    assert!((0..1000).any(|_| matches!(store.purge_step(), Ok(PurgeProgress::Idle))));
    assert!(backend.1.lock().unwrap().is_empty());
    let snapshot = backend.snapshot().unwrap();
    let mut records = snapshot.scan(ColumnFamily::Log, (Unbounded, Unbounded)).unwrap();
    std::iter::from_fn(|| records.next().unwrap().map(drop)).count()
}

#[test]
fn a_purge_that_the_engine_skips_or_fails_is_repeated() {
    let left = records_left(Vec::new());
    assert!(left < 10, "{left}");
    assert_eq!(records_left(vec![Ok(false), Ok(false)]), left);
    assert_eq!(
        records_left(vec![Err(Error::Engine("no space".to_owned()))]),
        left
    );
}

/// Fault: next to many live keys, obsolete records stay until they have filled a small disk.
#[test]
fn obsolete_records_beyond_the_limit_are_removed_however_few_they_are() {
    let backend = Arc::new(MemoryBackend::new().with_purges());
    let (store, mut writer) = Store::open(backend.clone(), OPTIONS).unwrap();
    for number in 0..1050 {
        let mut tx = writer.begin();
        tx.put(bytes(&format!("{}", number % 1000)), bytes("value"), 0)
            .unwrap();
        tx.finish();
        writer.commit().unwrap();
    }
    writer.compact(writer.revision()).unwrap();
    writer.commit().unwrap();
    while store.compaction_pending() {
        store.compaction_step(100).unwrap();
    }
    backend.flush().unwrap();
    let records = |limit| {
        store.limit_obsolete_bytes(limit);
        assert!((0..1000).any(|_| matches!(store.purge_step(), Ok(PurgeProgress::Idle))));
        let snapshot = backend.snapshot().unwrap();
        let mut records = snapshot.scan(ColumnFamily::Log, (Unbounded, Unbounded)).unwrap();
        std::iter::from_fn(|| records.next().unwrap().map(drop)).count()
    };
    assert!(records(1 << 20) > 1040);
    assert!(records(100) < 1010);
}

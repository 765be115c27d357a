//! Runs the contract tests on RocksDB, and tests the handling of invalid directories.

mod clock;
mod damage;
mod directory;
mod tables;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use storage::contract::{Engine, corrupted_files, killed_while_writing, suite};
use storage::{Backend, Batch, ColumnFamily, Result};
use storage_rocksdb::{Options, open};

struct RocksDb;

impl Engine for RocksDb {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        open(dir, Options::default())
    }

    /// Copies the files while the store is still open.
    fn crash(&self, dir: &Path, image: &Path) {
        std::fs::create_dir(image).unwrap();
        for entry in std::fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            std::fs::copy(entry.path(), image.join(entry.file_name())).unwrap();
        }
    }
}

#[test]
fn rocksdb_passes_contract_tests() {
    let scratch = tempfile::tempdir().unwrap();
    suite(&RocksDb, scratch.path());
}

/// Memtables of a few MiB, so that RocksDB flushes and compacts all the time.
const SMALL: Options = Options {
    memory_bytes: 0,
    compaction_threads: 2,
    background_bytes_per_second: None,
    open_files_max: 64,
};

struct SmallRocksDb;

impl Engine for SmallRocksDb {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        open(dir, SMALL)
    }

    fn crash(&self, _dir: &Path, _image: &Path) {
        unreachable!("a real process is killed instead");
    }
}

/// Catches a Raft log that is kept although RocksDB has flushed its entries because the memtables were full.
#[test]
fn automatic_flush_is_reported_as_durable() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(&scratch.path().join("store"), SMALL).unwrap();
    let durable = || store.get_durable(ColumnFamily::Meta, b"number").unwrap();
    let noticed = (0..1000).find(|number: &u32| {
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Meta, "number", number.to_be_bytes().to_vec());
        batch.put(ColumnFamily::Log, number.to_be_bytes().to_vec(), vec![0; 100_000]);
        store.write(batch).unwrap();
        durable().is_some()
    });
    let durable = u32::from_be_bytes(durable().unwrap()[..].try_into().unwrap());
    assert!(noticed.is_some_and(|last| durable <= last), "{noticed:?}");
}

#[test]
fn rocksdb_survives_process_kills() {
    let scratch = tempfile::tempdir().unwrap();
    killed_while_writing(&SmallRocksDb, scratch.path(), "rocksdb_survives_process_kills");
}

#[test]
fn corruption_of_any_file_is_detected_or_harmless() {
    let scratch = tempfile::tempdir().unwrap();
    corrupted_files(&SmallRocksDb, scratch.path(), 200);
}

/// Catches settings with which RocksDB rewrites the files of the append-only log after moving them to a lower level.
#[test]
fn appended_log_rows_are_written_once() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(&scratch.path().join("store"), SMALL).unwrap();
    let tables = || {
        let files = std::fs::read_dir(scratch.path().join("store")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names
            .filter(|name| name.ends_with(".sst"))
            .collect::<BTreeSet<_>>()
    };
    let mut written = BTreeSet::new();
    for round in 0..20u32 {
        let mut batch = Batch::new();
        for row in 0..100u32 {
            batch.put(
                ColumnFamily::Log,
                (round * 100 + row).to_be_bytes().to_vec(),
                "value",
            );
        }
        store.write(batch).unwrap();
        store.flush().unwrap();
        // Dropping a snapshot makes RocksDB check for rows that it has kept.
        drop(store.snapshot().unwrap());
        written.extend(tables());
    }
    assert_eq!((written.len(), tables()), (20, written));
}

#[test]
fn small_memory_budget_is_kept_and_space_is_freed() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(&scratch.path().join("store"), SMALL).unwrap();
    // Random bytes, which do not compress even across rows.
    let mut state = 1u64;
    let mut noise = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        state.to_be_bytes()
    };
    for round in 0..200u32 {
        let mut batch = Batch::new();
        for key in 0..300u32 {
            let key = (round * 300 + key).to_be_bytes().to_vec();
            let value: Vec<u8> = (0..125).flat_map(|_| noise()).collect();
            batch.put(ColumnFamily::Log, key, value);
        }
        batch.put(ColumnFamily::Current, "round", round.to_be_bytes().to_vec());
        store.write(batch).unwrap();
    }
    let full = store.sizes().unwrap();
    assert!(full.memory < 24 << 20, "{full:?}");
    assert!(full.disk > 4 << 20, "60 MB cannot all be in memory: {full:?}");
    assert_eq!(
        store.get(ColumnFamily::Current, b"round").unwrap().unwrap()[..],
        199u32.to_be_bytes()
    );

    let mut batch = Batch::new();
    batch.delete_range(
        ColumnFamily::Log,
        0u32.to_be_bytes().to_vec(),
        59_000u32.to_be_bytes().to_vec(),
    );
    store.write(batch).unwrap();
    store.defragment().unwrap();
    let reclaimed = store.sizes().unwrap();
    assert!(reclaimed.disk < full.disk / 10, "{full:?} {reclaimed:?}");
}

/// Catches a small cache with the many shards of its limit, in which large blocks evict each other.
#[test]
fn large_values_of_a_small_store_stay_in_the_cache() {
    let scratch = tempfile::tempdir().unwrap();
    let options = Options {
        memory_bytes: 8 << 30,
        ..Options::default()
    };
    let store = open(scratch.path(), options).unwrap();
    let mut batch = Batch::new();
    (0..10).for_each(|key| batch.put(ColumnFamily::Log, vec![key], vec![key; 900_000]));
    store.write(batch).unwrap();
    store.flush().unwrap();
    let read_all = || (0..10).for_each(|key| drop(store.get(ColumnFamily::Log, &[key]).unwrap().unwrap()));
    read_all();
    // A read from the files now fails.
    for file in std::fs::read_dir(scratch.path())
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if file.extension().is_some_and(|extension| extension == "sst") {
            std::fs::write(file, []).unwrap();
        }
    }
    read_all();
}

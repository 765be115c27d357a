//! Damage and trouble that only RocksDB's own threads meet.

use crate::RocksDb;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{Backend, Batch, ColumnFamily, Error, Pace};
use storage_rocksdb::{Options, open};

fn is_table(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "sst")
}

fn tables(dir: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| is_table(file)).collect()
}

fn flush_rows(store: &dyn Backend) -> storage::Result<()> {
    let mut batch = Batch::new();
    (0..2000u32)
        .for_each(|row| batch.put(ColumnFamily::Current, row.to_be_bytes().to_vec(), row.to_string()));
    store.write(batch)?;
    store.flush()
}

#[test]
fn damage_is_reported() {
    let scratch = tempfile::tempdir().unwrap();
    storage::contract::damage_is_reported(&RocksDb, scratch.path(), is_table);
}

/// Catches a verification that reads through the cache, or only the blocks that a scan needs.
#[test]
fn damage_is_found_in_every_block_and_in_the_manifest() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("store");
    let store = open(&dir, Options::default()).unwrap();
    flush_rows(&*store).unwrap();
    assert_eq!(store.trouble(), storage::Trouble::default());
    let files = std::fs::read_dir(&dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let manifest = files
        .filter(|file| file.to_string_lossy().contains("MANIFEST-"))
        .max()
        .unwrap();
    let table = tables(&dir).swap_remove(0);
    let verify = || store.verify(&scratch.path().join("verify"), Pace::UNLIMITED);
    for (file, parts) in [(&table, 24), (&manifest, 3)] {
        let intact = std::fs::read(file).unwrap();
        for part in 0..parts {
            let mut bytes = intact.clone();
            bytes[intact.len() * part / parts] ^= 16;
            std::fs::write(file, bytes).unwrap();
            let result = verify();
            assert!(
                matches!(result, Err(Error::Corrupt(_))),
                "{file:?}, part {part}: {result:?}"
            );
        }
        std::fs::write(file, intact).unwrap();
        assert!(verify().is_ok());
    }
    std::fs::remove_file(table).unwrap();
    assert!(matches!(verify(), Err(Error::Corrupt(_))));
}

/// Catches a member that stops at once although its cluster needs it, and one whose writes wait for ever.
#[test]
fn damage_that_a_compaction_meets_is_reported() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(scratch.path(), Options::default()).unwrap();
    flush_rows(&*store).unwrap();
    let table = tables(scratch.path()).swap_remove(0);
    let mut bytes = std::fs::read(&table).unwrap();
    bytes[100] ^= 1;
    std::fs::write(table, bytes).unwrap();
    // Eight files begin a compaction.
    (0..7).for_each(|_| flush_rows(&*store).unwrap());
    let is_reported = (0..6000).any(|_| {
        std::thread::park_timeout(Duration::from_millis(10));
        store.damage().is_some() && store.trouble().errors > 0
    });
    assert!(is_reported);
    (0..4).for_each(|_| flush_rows(&*store).unwrap());
    let error = (0..1000).find_map(|_| flush_rows(&*store).err());
    assert!(matches!(error, Some(Error::Corrupt(_))), "{error:?}");
}

/// Catches success although the compaction could not write, as on a full disk.
#[test]
fn defragmentation_fails_if_its_files_cannot_be_written() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(scratch.path(), Options::default()).unwrap();
    (0..2).for_each(|_| flush_rows(&*store).unwrap());
    for number in 0..200 {
        let _ = std::fs::create_dir(scratch.path().join(format!("{number:06}.sst")));
    }
    let error = store.defragment().unwrap_err();
    assert!(
        matches!(&error, Error::Engine(text) if text.contains("IO error")),
        "{error}"
    );
    assert_eq!(store.damage(), None);
}

#[test]
fn write_stalls_are_counted_and_logged() {
    let scratch = tempfile::tempdir().unwrap();
    let options = Options {
        background_bytes_per_second: Some(4 << 20),
        ..crate::SMALL
    };
    let store = open(scratch.path(), options).unwrap();
    let mut random = support::SplitMix64(1);
    let value: Vec<u8> = (0..8192)
        .flat_map(|_| random.below(u64::MAX).to_le_bytes())
        .collect();
    let has_stalled = (0..3000u32).any(|row| {
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Log, row.to_be_bytes().to_vec(), value.clone());
        store.write(batch).unwrap();
        store.trouble().write_stalls > 0
    });
    assert!(has_stalled);
    store.flush().unwrap();
    assert!(
        std::fs::read_to_string(scratch.path().join("LOG"))
            .unwrap()
            .contains("[Stall]")
    );
    assert_eq!((store.trouble().errors, store.trouble().is_stalled), (0, false));
}

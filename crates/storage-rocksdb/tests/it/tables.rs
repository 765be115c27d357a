//! Purges and merges of table files.

use bytes::Bytes;
use std::ops::Bound::Unbounded;
use std::sync::Arc;
use storage::ColumnFamily::{Current, Log};
use storage::{Backend, Batch};
use storage_rocksdb::{Options, open};

fn key(number: u32) -> Bytes {
    number.to_be_bytes().to_vec().into()
}

/// Writes one file with each hundred keys.
fn write_files(store: &dyn Backend, files: u32) {
    for file in 0..files {
        let mut batch = Batch::new();
        for number in file * 100..(file + 1) * 100 {
            batch.put(Log, key(number), "value");
            batch.put(Current, key(number), "value");
        }
        store.write(batch).unwrap();
        store.flush().unwrap();
    }
}

fn keys(store: &dyn Backend, family: storage::ColumnFamily) -> Vec<u32> {
    let snapshot = store.snapshot().unwrap();
    let mut cursor = snapshot.scan(family, (Unbounded, Unbounded)).unwrap();
    std::iter::from_fn(|| {
        cursor
            .next()
            .unwrap()
            .map(|(key, _)| u32::from_be_bytes(key.try_into().unwrap()))
    })
    .collect()
}

#[test]
fn a_purge_removes_only_the_rows_that_it_names() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(scratch.path(), Options::default()).unwrap();
    write_files(&*store, 3);
    assert_eq!(store.extents(Current).unwrap(), None);
    assert_eq!(store.extents(Log).unwrap().unwrap().len(), 3);
    store.purge(Log, &(key(50)..=key(199)), None).unwrap();
    store
        .purge(Log, &(key(200)..=key(249)), Some(Arc::new(|key| key[3] % 2 == 0)))
        .unwrap();
    store.defragment().unwrap();
    drop(store);
    let store = open(scratch.path(), Options::default()).unwrap();
    let expected: Vec<u32> = (0..50).chain((200..250).step_by(2)).chain(250..300).collect();
    assert_eq!(keys(&*store, Log), expected);
    assert_eq!(keys(&*store, Current).len(), 300);
}

#[test]
fn a_defragmentation_rewrites_the_log_only_if_that_frees_space() {
    let changes: [fn(&mut Batch); 3] = [
        |batch| batch.put(Log, key(150), "other"),
        |batch| batch.delete(Log, key(999)),
        |batch| batch.delete_range(Log, key(998), key(999)),
    ];
    for change in changes {
        let scratch = tempfile::tempdir().unwrap();
        write_files(&*open(scratch.path(), Options::default()).unwrap(), 3);
        let store = open(scratch.path(), Options::default()).unwrap();
        store.defragment().unwrap();
        assert_eq!(store.extents(Log).unwrap().unwrap().len(), 3);

        let mut batch = Batch::new();
        change(&mut batch);
        store.write(batch).unwrap();
        store.defragment().unwrap();
        // The file of the change is gone, and so is the row that it replaced.
        let files = store.extents(Log).unwrap().unwrap();
        assert!(files.len() <= 3, "{} files", files.len());
        assert_eq!(files.iter().map(|file| file.rows.unwrap()).sum::<u64>(), 300);
    }
}

/// Catches a purge that knows nothing about the files after a start, and so frees no space.
#[test]
fn rows_are_known_after_a_start() {
    let scratch = tempfile::tempdir().unwrap();
    write_files(&*open(scratch.path(), Options::default()).unwrap(), 3);
    let store = open(scratch.path(), Options::default()).unwrap();
    let rows = store
        .extents(Log)
        .unwrap()
        .unwrap()
        .into_iter()
        .map(|file| file.rows);
    assert_eq!(rows.sum::<Option<u64>>(), Some(300));
}

/// Catches a member that gains a file with each flush, for ever.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "polls for the background work of RocksDB"
)]
fn small_files_are_merged() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(scratch.path(), Options::default()).unwrap();
    write_files(&*store, 40);
    // RocksDB moves the files out of level 0 in the background.
    let is_merged = (0..1000).any(|_| {
        store.maintain().unwrap();
        std::thread::sleep(std::time::Duration::from_millis(10));
        store.extents(Log).unwrap().unwrap().len() < 12
    });
    assert!(is_merged);
    assert_eq!(keys(&*store, Log), (0..4000).collect::<Vec<_>>());
}

#[test]
fn replaced_files_stay_for_a_while_if_the_disk_has_room() {
    let ends: [fn(&dyn Backend); 2] = [
        |store| (0..60).for_each(|_| store.maintain().unwrap()),
        |store| store.defragment().unwrap(),
    ];
    for end in ends {
        let scratch = tempfile::tempdir().unwrap();
        let store = open(scratch.path(), Options::default()).unwrap();
        store.maintain().unwrap();
        write_files(&*store, 1);
        let files = std::fs::read_dir(&scratch)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let tables: Vec<_> = files
            .filter(|path| path.extension() == Some("sst".as_ref()))
            .collect();
        store.purge(Log, &(key(0)..=key(99)), None).unwrap();
        let disk = rustix::fs::statvfs(scratch.path()).unwrap();
        assert!(tables.iter().all(|path| path.exists()) || disk.f_bavail * disk.f_frsize < 5 << 30);
        end(&*store);
        assert!(!tables.iter().all(|path| path.exists()));
        assert_eq!(keys(&*store, Current).len(), 100);
    }
}

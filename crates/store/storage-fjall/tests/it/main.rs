//! Runs the contract tests on fjall, and tests the handling of invalid directories.

mod directory;
mod journal;

use std::path::Path;
use std::sync::Arc;
use storage::contract::{Engine, corrupted_files, killed_while_writing, suite};
use storage::{Backend, Batch, ColumnFamily, Result};
use storage_fjall::{Options, open};

struct Fjall;

impl Engine for Fjall {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        open(dir, Options::default())
    }

    /// Copies the files while the store is still open.
    fn crash(&self, dir: &Path, image: &Path) {
        directory::copy(dir, image);
    }
}

#[test]
fn fjall_passes_contract_tests() {
    let scratch = tempfile::tempdir().unwrap();
    suite(&Fjall, scratch.path());
}

/// fjall with memtables so small that it constantly writes them out and compacts. Some column families are then on disk
/// while others are not.
struct SmallFjall;

impl Engine for SmallFjall {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        open(
            dir,
            Options {
                memory_bytes: 0,
                ..Options::default()
            },
        )
    }

    fn crash(&self, _dir: &Path, _image: &Path) {
        unreachable!("a real process is killed instead");
    }
}

#[test]
fn fjall_survives_process_kills() {
    let scratch = tempfile::tempdir().unwrap();
    killed_while_writing(&SmallFjall, scratch.path(), "fjall_survives_process_kills");
}

#[test]
fn too_long_key_is_rejected_before_any_write() {
    let scratch = tempfile::tempdir().unwrap();
    let store = open(&scratch.path().join("store"), Options::default()).unwrap();
    let longest = vec![b'k'; store.key_bytes_max()];
    let mut batch = Batch::new();
    batch.put(ColumnFamily::Current, longest.clone(), "value");
    store.write(batch).unwrap();
    assert!(store.get(ColumnFamily::Current, &longest).unwrap().is_some());

    let mut batch = Batch::new();
    batch.put(ColumnFamily::Current, "short", "value");
    batch.put(ColumnFamily::Current, [&longest[..], b"k"].concat(), "value");
    store.write(batch).expect_err("one byte more");
    assert!(store.get(ColumnFamily::Current, b"short").unwrap().is_none());
}

#[test]
fn damage_is_reported() {
    let scratch = tempfile::tempdir().unwrap();
    let is_table = |file: &Path| file.parent().is_some_and(|dir| dir.ends_with("tables"));
    storage::contract::damage_is_reported(&Fjall, scratch.path(), is_table);
}

#[test]
fn corruption_of_any_file_is_detected_or_harmless() {
    let scratch = tempfile::tempdir().unwrap();
    corrupted_files(&SmallFjall, scratch.path(), 300);
}

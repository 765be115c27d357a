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

/// Catches a key, a bound or a deletion beyond fjall's limit that stops the member, or disturbs the order of other keys.
#[test]
fn keys_around_the_limit_behave_as_in_memory() {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    const FAMILY: ColumnFamily = ColumnFamily::Current;
    let scratch = tempfile::tempdir().unwrap();
    let fjall = open(&scratch.path().join("store"), Options::default()).unwrap();
    let stores: [&dyn storage::Backend; 2] = [&*fjall, &storage::memory::MemoryBackend::new()];
    let mut random = support::SplitMix64(1);
    let prefix = vec![b'k'; fjall.key_bytes_max() - 2];
    let key = |random: &mut support::SplitMix64| {
        let end = Vec::from_iter((0..random.below(6)).map(|_| random.below(2) as u8));
        [&prefix[..], &end].concat()
    };
    let mut long_rows = 0;
    for step in 0..300u32 {
        let keys = [(); 8].map(|()| key(&mut random));
        let bounds = [&keys[5], &keys[6]]
            .map(|key| [Included(&key[..]), Excluded(&key[..]), Unbounded][random.below(3) as usize]);
        let [found, expected] = stores.map(|store| {
            let mut batch = Batch::new();
            batch.put(FAMILY, keys[0].clone(), step.to_string());
            batch.put(FAMILY, keys[1].clone(), "");
            batch.delete(FAMILY, keys[2].clone());
            if step % 10 == 0 {
                batch.delete_range(FAMILY, keys[3].clone(), keys[4].clone());
            }
            store.write(batch).unwrap();
            let snapshot = store.snapshot().unwrap();
            let own = |row: Option<(&[u8], &[u8])>| {
                row.map(|(key, value)| (key[prefix.len()..].to_vec(), value.to_vec()))
            };
            let [mut forward, mut backward] = [(); 2].map(|()| snapshot.scan(FAMILY, bounds.into()).unwrap());
            let mut rows = vec![own(forward.next().unwrap())];
            forward.seek(&keys[7]).unwrap();
            rows.extend(std::iter::from_fn(|| own(forward.next().unwrap())).map(Some));
            rows.extend(std::iter::from_fn(|| own(backward.prev().unwrap())).map(Some));
            (
                rows,
                store.get(FAMILY, &keys[7]).unwrap(),
                snapshot.get(FAMILY, &keys[0]).unwrap(),
            )
        });
        assert_eq!(found, expected, "step {step}");
        long_rows += found.0.iter().flatten().filter(|(end, _)| end.len() > 2).count();
    }
    assert!(long_rows > 300, "{long_rows}");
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

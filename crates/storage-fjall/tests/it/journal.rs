//! Damage that fjall itself would hide, and crashes that must not be taken for it.

use crate::directory::copy;
use std::fs;
use std::path::Path;
use storage::{Backend, Batch, ColumnFamily, Error};
use storage_fjall::{Options, open};

fn put(store: &dyn Backend, value: &'static str) {
    let mut batch = Batch::new();
    batch.put(ColumnFamily::Current, "key", value);
    batch.put(ColumnFamily::Meta, "key", value);
    store.write(batch).unwrap();
}

/// Opens a copy of `store` whose journal is cut to each length, twice. Returns the values, or `None` for corruption.
fn after_cuts(store: &Path) -> Vec<Option<String>> {
    drop(open(store, Options::default()).unwrap());
    let journal = fs::read(store.join("0.jnl")).unwrap();
    let image = store.with_extension("image");
    let read = || match open(&image, Options::default()) {
        Err(Error::Corrupt(_)) => None,
        store => Some(store.unwrap().get(ColumnFamily::Meta, b"key").unwrap().unwrap()),
    };
    let lengths = [20, journal.len() / 2, journal.len() - 1, journal.len()];
    Vec::from_iter(lengths.map(|length| {
        copy(store, &image);
        fs::write(image.join("0.jnl"), &journal[..length]).unwrap();
        let value = read();
        assert_eq!(read(), value, "a repair opens the store again");
        fs::remove_dir_all(&image).unwrap();
        value.map(|value| String::from_utf8_lossy(&value).into_owned())
    }))
}

#[test]
fn a_cut_journal_is_damage_only_if_tables_are_newer() {
    let scratch = tempfile::tempdir().unwrap();
    let (first, path) = (scratch.path().join("first"), scratch.path().join("store"));
    let store = open(&first, Options::default()).unwrap();
    put(&*store, "0");
    store.checkpoint(&path).unwrap();
    assert_eq!(
        fs::metadata(path.join("0.jnl")).unwrap().len(),
        0,
        "a snapshot has no reserved space"
    );
    let store = open(&path, Options::default()).unwrap();
    put(&*store, "1");
    put(&*store, "2");
    drop(store);
    assert_eq!(
        after_cuts(&path),
        ["0", "1", "1", "2"].map(|value| Some(value.to_owned()))
    );

    open(&path, Options::default()).unwrap().defragment().unwrap();
    assert_eq!(after_cuts(&path), [None, None, None, Some("2".to_owned())]);
    fs::remove_file(path.join("0.jnl")).unwrap();
    assert!(matches!(open(&path, Options::default()), Err(Error::Corrupt(_))));
}

/// Catches a directory that does not open, or has deleted rows again, after a second copy that has removed no files.
#[test]
fn journals_that_were_deleted_before_are_ignored() {
    let scratch = tempfile::tempdir().unwrap();
    let [path, early, image] = ["store", "early", "image"].map(|name| scratch.path().join(name));
    put(&*open(&path, Options::default()).unwrap(), "old");
    drop(open(&path, Options::default()).unwrap());
    copy(&path, &early);
    let leftover = fs::read(path.join("0.jnl")).unwrap();

    let store = open(&path, Options::default()).unwrap();
    let mut batch = Batch::new();
    batch.delete(ColumnFamily::Current, "key");
    batch.put(ColumnFamily::Meta, "key", "new");
    store.write(batch).unwrap();
    store.defragment().unwrap();
    drop(store);
    // fjall does this only after 64 MB for each journal.
    fs::remove_file(path.join("0.jnl")).unwrap();
    fs::write(path.join("2.jnl"), "").unwrap();
    drop(open(&path, Options::default()).unwrap());

    for name in ["0.jnl", "1.jnl"] {
        for length in [0, 20, leftover.len()] {
            copy(&path, &image);
            fs::write(image.join(name), &leftover[..length]).unwrap();
            let store = open(&image, Options::default()).unwrap();
            assert_eq!(store.get(ColumnFamily::Meta, b"key").unwrap().unwrap(), "new");
            assert_eq!(store.get(ColumnFamily::Current, b"key").unwrap(), None);
            drop(store);
            fs::remove_dir_all(&image).unwrap();
        }
    }

    // Tables from before the record need the journals.
    for name in ["2.jnl", "keyspaces/0/oldest-journal"] {
        fs::copy(path.join(name), early.join(name)).unwrap();
    }
    assert!(matches!(open(&early, Options::default()), Err(Error::Corrupt(_))));
    assert!(early.join("0.jnl").exists());
}

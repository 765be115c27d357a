use crate::{Engine, Engines, OpenFn, OpenOptions};
use startup::engines::{engine_files, identify};
use std::path::Path;
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Error, Result, Sizes, Snapshot};

const OPEN: OpenFn = |dir, _| Ok(Arc::new(MemoryBackend::open(dir)?));

fn added(name: &'static str, open: OpenFn) -> Engine {
    Engines::built_in().with(name, open).unwrap().find(name).unwrap()
}

fn open(engine: Engine, dir: &Path) -> Result<Arc<dyn Backend>> {
    engine.open(dir, OpenOptions::default())
}

/// The built-in engines of this build, and added ones that have the same files.
fn all() -> Vec<Engine> {
    let list = Engines::built_in();
    let built_in = list.names().iter().filter_map(|name| list.find(name));
    let mut all = Vec::from_iter(built_in.filter(|engine| engine.missing().is_none()));
    all.push(added("own", OPEN));
    #[cfg(feature = "rocksdb")]
    all.push(added("leveldb", |dir, _| {
        storage_rocksdb::open(dir, Default::default())
    }));
    all
}

#[test]
fn names_must_be_valid_and_new() {
    let list = Engines::built_in().with("lmdb-2", OPEN).unwrap();
    assert_eq!(list.names(), ["rocksdb", "fjall", "memory", "lmdb-2"]);
    let error = |name| list.with(name, OPEN).unwrap_err().to_string();
    for name in list.names() {
        assert!(error(name).ends_with("is in the list already"), "{name}");
    }
    let long = "abcdefghijklmnopqrstuvwxyz0123456";
    for name in ["", "RocksDB", "a b", "a,b", "../a", "-a", "2", "é", "a\n", long] {
        assert!(error(name).contains("must have 1 to 32"), "{name:?}");
    }
}

/// Fault: an engine takes the store of another for its own, or for an empty one.
#[test]
fn a_checkpoint_names_its_engine_and_opens_with_no_other() {
    for writer in all() {
        let dir = tempfile::tempdir().unwrap();
        let (store, copy) = (
            open(writer, &dir.path().join("store")).unwrap(),
            dir.path().join("copy"),
        );
        assert_eq!(store.name(), Some(writer.name()));
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Meta, "key", "value");
        store.write(batch).unwrap();
        store.checkpoint(&copy).unwrap();
        if let Some(verify) = store.checkpoint_verifier() {
            let verified = verify(&engine_files(&copy), storage::Pace::UNLIMITED);
            assert!(matches!(verified, Ok(storage::Verified::Intact { .. })));
        }
        for reader in all().into_iter().filter(|reader| *reader != writer) {
            // A corrupt store would be repaired.
            let is_refused = matches!(open(reader, &copy), Err(Error::Open { .. }));
            assert!(is_refused, "{reader:?} on the files of {writer:?}");
        }
        assert_eq!(identify(&copy).as_deref(), Some(writer.name()));
        let value = open(writer, &copy).unwrap().get(ColumnFamily::Meta, b"key");
        assert_eq!(value.unwrap().unwrap(), "value");
    }
}

/// Fault: `quorateutl` writes to the store of a running member, because the engine has no lock.
#[test]
fn the_store_of_an_added_engine_is_locked() {
    let (dir, engine) = (tempfile::tempdir().unwrap(), added("own", OPEN));
    let store = open(engine, dir.path()).unwrap();
    assert!(matches!(open(engine, dir.path()), Err(Error::Locked { .. })));
    drop(store);
    open(engine, dir.path()).unwrap();
}

/// Has a short limit for keys, and fails every write without a useful reason.
struct Limited;

impl Backend for Limited {
    fn key_bytes_max(&self) -> usize {
        4
    }

    fn write(&self, _: Batch) -> Result<()> {
        Err(Error::Engine("error 22".to_owned()))
    }

    fn get(&self, _: ColumnFamily, _: &[u8]) -> Result<Option<bytes::Bytes>> {
        unreachable!()
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        unreachable!()
    }

    fn flush(&self) -> Result<()> {
        unreachable!()
    }

    fn checkpoint(&self, _: &Path) -> Result<()> {
        unreachable!()
    }

    fn defragment(&self) -> Result<()> {
        unreachable!()
    }

    fn sizes(&self) -> Result<Sizes> {
        unreachable!()
    }
}

#[test]
fn a_key_that_is_too_long_does_not_reach_the_engine() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(added("own", |_, _| Ok(Arc::new(Limited))), dir.path()).unwrap();
    let error = |key: &'static str| {
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Meta, key, "");
        store.write(batch).unwrap_err().to_string()
    };
    assert!(error("1234").ends_with("error 22"));
    assert!(error("12345").contains("a key has 5 bytes, but the limit is 4"));
}

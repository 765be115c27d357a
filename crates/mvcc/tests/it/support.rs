//! Fixture and helpers for all tests.

use crate::engines::Engine;
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{KeyRange, Revision};
use mvcc::{Options, Progress, Read, Store, View, Writer};
use std::sync::Arc;
use storage::memory::MemoryBackend;

/// Small chunks, so that a few keys cause splits and merges, and a low limit for large values.
pub(crate) const OPTIONS: Options = Options {
    chunk_keys: Some(4),
    large_value_bytes: Some(2),
    compaction_hash: true,
    row_cache_bytes: 0,
};

/// A store on an engine that can simulate a crash.
pub(crate) struct Fixture<E = MemoryBackend> {
    pub backend: Arc<E>,
    pub store: Store,
    pub writer: Writer,
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        Fixture::open(Engine::new())
    }
}

impl<E: Engine> Fixture<E> {
    pub(crate) fn open(engine: E) -> Fixture<E> {
        Fixture::open_with(engine, OPTIONS)
    }

    pub(crate) fn open_with(engine: E, options: Options) -> Fixture<E> {
        let backend = Arc::new(engine);
        let (store, writer) = Store::open(E::handle(&backend), options).unwrap();
        Fixture {
            backend,
            store,
            writer,
        }
    }

    /// Restarts with the flushed data and `batches` more.
    pub(crate) fn crash(&mut self, batches: usize) {
        *self = Fixture::open(self.backend.crash(batches));
    }

    pub(crate) fn flush(&self) {
        E::handle(&self.backend).flush().unwrap();
    }

    /// One put, committed by itself.
    pub(crate) fn put(&mut self, key: &str, value: &str) -> Revision {
        let mut tx = self.writer.begin();
        tx.put(bytes(key), bytes(value), 0).unwrap();
        let revision = tx.finish();
        self.writer.commit().unwrap();
        revision
    }

    /// One delete, committed by itself.
    pub(crate) fn delete(&mut self, key: &str) -> Revision {
        let mut tx = self.writer.begin();
        tx.delete_range(&KeyRange::Single(bytes(key))).unwrap();
        let revision = tx.finish();
        self.writer.commit().unwrap();
        revision
    }

    /// Compacts and removes all obsolete versions.
    pub(crate) fn compact(&mut self, revision: Revision) {
        self.writer.compact(revision).unwrap();
        self.writer.commit().unwrap();
        self.remove_obsolete();
    }

    /// Removes all obsolete versions and returns their number.
    pub(crate) fn remove_obsolete(&self) -> u64 {
        loop {
            match self.store.compaction_step(3).unwrap() {
                Progress::Idle => return 0,
                Progress::More { .. } => {}
                Progress::Finished(finished) => return finished.removed,
            }
        }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.store.view()
    }

    /// Returns the value of `key` at `revision`; 0 means the newest.
    pub(crate) fn value(&self, key: &str, revision: i64) -> Option<String> {
        let request = RangeRequest {
            key: bytes(key),
            revision,
            ..Default::default()
        };
        let response = self.view().range(&request).unwrap();
        response.kvs.first().map(|kv| {
            let kv = mvcc::Kv::decode(kv.clone()).unwrap();
            String::from_utf8(kv.value.to_vec()).unwrap()
        })
    }
}

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

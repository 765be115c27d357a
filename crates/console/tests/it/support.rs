//! A store in memory.

use bytes::Bytes;
use model::{KeyRange, Revision};
use mvcc::{Options, Store, View, Writer};
use std::sync::Arc;
use storage::memory::MemoryBackend;

pub(crate) struct Fixture {
    store: Store,
    writer: Writer,
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        let options = Options {
            chunk_keys: Some(8),
            large_value_bytes: Some(100),
            row_cache_bytes: 1 << 20,
            ..Options::default()
        };
        let (store, writer) = Store::open(Arc::new(MemoryBackend::new()), options).unwrap();
        Fixture { store, writer }
    }

    /// Puts keys in one transaction. Returns its revision.
    pub(crate) fn put<'a>(&mut self, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> i64 {
        let mut tx = self.writer.begin();
        for (key, value) in pairs {
            tx.put(bytes(key), bytes(value), 0).unwrap();
        }
        let revision = tx.finish();
        self.writer.commit().unwrap();
        revision.0
    }

    /// Puts any bytes; `lease` is 0 for none.
    pub(crate) fn put_leased(&mut self, key: &str, value: &[u8], lease: i64) {
        let mut tx = self.writer.begin();
        tx.put(bytes(key), Bytes::copy_from_slice(value), lease).unwrap();
        tx.finish();
        self.writer.commit().unwrap();
    }

    pub(crate) fn delete(&mut self, key: &str) -> i64 {
        let mut tx = self.writer.begin();
        tx.delete_range(&KeyRange::Single(bytes(key))).unwrap();
        let revision = tx.finish();
        self.writer.commit().unwrap();
        revision.0
    }

    pub(crate) fn compact(&mut self, revision: i64) {
        self.writer.compact(Revision(revision)).unwrap();
        self.writer.commit().unwrap();
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.store.view()
    }
}

pub(crate) fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

pub(crate) fn range(start: &str, end: &str) -> KeyRange {
    KeyRange::new(bytes(start), bytes(end))
}

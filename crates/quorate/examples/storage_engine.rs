// Implements the storage trait by wrapping another engine and counting its writes, and runs the MVCC store on it.
// The crate `storage-example` has an engine written from scratch, with its contract tests.

use quorate::storage::memory::MemoryBackend;
use quorate::storage::{Backend, Batch, ColumnFamily, Result, Sizes, Snapshot};
use quorate::{Bytes, mvcc};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

struct Counting {
    inner: MemoryBackend,
    batches: AtomicUsize,
}

impl Backend for Counting {
    fn write(&self, batch: Batch) -> Result<()> {
        self.batches.fetch_add(1, Ordering::Relaxed);
        self.inner.write(batch)
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.inner.snapshot()
    }

    fn flush(&self) -> Result<()> {
        self.inner.flush()
    }

    fn checkpoint(&self, directory: &Path) -> Result<()> {
        self.inner.checkpoint(directory)
    }

    fn defragment(&self) -> Result<()> {
        self.inner.defragment()
    }

    fn sizes(&self) -> Result<Sizes> {
        self.inner.sizes()
    }
}

fn main() -> mvcc::Result<()> {
    let engine = Arc::new(Counting {
        inner: MemoryBackend::new(),
        batches: AtomicUsize::new(0),
    });
    let (_store, mut writer) = mvcc::Store::open(engine.clone(), mvcc::Options::default())?;
    engine.batches.store(0, Ordering::Relaxed);

    for number in 0..100 {
        writer
            .begin()
            .put(format!("key-{number}").into(), "value".into(), 0)?;
    }
    writer.commit()?;

    let batches = engine.batches.load(Ordering::Relaxed);
    println!("100 puts reached the engine in {batches} batch");
    assert_eq!(batches, 1);
    Ok(())
}

//! The store of an added engine: a subdirectory with the engine's name, and a lock.
//!
//! The name is part of every store and checkpoint, so it moves with them, and no crash can separate the two.

use crate::engine::{OpenFn, OpenOptions};
use bytes::Bytes;
use startup::engines::subdirectory;
use std::fs::{self, File, TryLockError};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use storage::{
    Backend, Batch, CheckpointVerifier, ColumnFamily, Error, Extent, KeyFilter, Op, Pace, Result, Sizes,
    Snapshot, Trouble, Verified,
};
use support::fs::{sync_dir, sync_parent};

pub(crate) fn open(
    name: &'static str,
    open: OpenFn,
    dir: &Path,
    options: OpenOptions,
) -> Result<Arc<dyn Backend>> {
    let path = || dir.display().to_string();
    let refuse = |reason: String| Error::Open { path: path(), reason };
    let failed = |error: io::Error| refuse(error.to_string());
    fs::create_dir_all(dir).map_err(failed)?;
    let file = File::open(dir).map_err(failed)?;
    let lock = match file.try_lock() {
        Ok(()) => Lock(file),
        Err(TryLockError::WouldBlock) => return Err(Error::Locked { path: path() }),
        Err(TryLockError::Error(error)) => return Err(failed(error)),
    };
    let files = subdirectory(dir, name);
    for entry in fs::read_dir(dir).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        // Another store must not be taken for an empty one.
        if entry.path() != files && entry.file_name() != "lost+found" {
            return Err(refuse(format!(
                "the directory contains {:?}, but the storage engine {name} has all its files in {}",
                entry.file_name(),
                files.display()
            )));
        }
    }
    fs::create_dir_all(&files).map_err(failed)?;
    sync_dir(dir).and_then(|()| sync_parent(dir)).map_err(failed)?;
    Ok(Arc::new(Store {
        name,
        engine: open(&files, options)?,
        _lock: lock,
    }))
}

struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // A child process that is just starting has a copy of the descriptor, which would keep the lock.
        let _ = self.0.unlock();
    }
}

struct Store {
    name: &'static str,
    engine: Arc<dyn Backend>,
    /// Declared after the engine, which must be closed first.
    _lock: Lock,
}

#[deny(
    clippy::missing_trait_methods,
    reason = "a default would hide the engine's own method"
)]
impl Backend for Store {
    fn name(&self) -> Option<&'static str> {
        Some(self.name)
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        let failed = |error| Error::Engine(format!("cannot write a copy to {}: {error}", dir.display()));
        fs::create_dir(dir).map_err(failed)?;
        self.engine.checkpoint(&subdirectory(dir, self.name))?;
        sync_dir(dir).and_then(|()| sync_parent(dir)).map_err(failed)
    }

    /// Members reject long keys only while they know of this engine, so one can arrive in the log or in a snapshot.
    /// The engine may rely on its limit, so it never sees such a key.
    fn write(&self, batch: Batch) -> Result<()> {
        let length = |op: &Op| match op {
            Op::Put(_, key, _) => key.len(),
            _ => 0,
        };
        let (longest, max) = (batch.ops().iter().map(length).max(), self.key_bytes_max());
        match longest.filter(|bytes| *bytes > max) {
            Some(bytes) => Err(Error::Engine(format!(
                "a key has {bytes} bytes, but the limit is {max}: this data needs another storage engine than {}",
                self.name
            ))),
            None => self.engine.write(batch),
        }
    }

    /// Its caller looks for the subdirectory, because a plain function cannot wrap another.
    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        self.engine.checkpoint_verifier()
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get(family, key)
    }

    fn get_durable(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get_durable(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.engine.snapshot()
    }

    fn flush(&self) -> Result<()> {
        self.engine.flush()
    }

    fn defragment(&self) -> Result<()> {
        self.engine.defragment()
    }

    fn extents(&self, family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        self.engine.extents(family)
    }

    fn purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<()> {
        self.engine.purge(family, keys, keep)
    }

    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        self.engine.try_purge(family, keys, keep)
    }

    fn maintain(&self) -> Result<()> {
        self.engine.maintain()
    }

    fn sizes(&self) -> Result<Sizes> {
        self.engine.sizes()
    }

    fn reserve_memory(&self, bytes: usize) {
        self.engine.reserve_memory(bytes);
    }

    fn expect_burst(&self) {
        self.engine.expect_burst();
    }

    fn key_bytes_max(&self) -> usize {
        self.engine.key_bytes_max()
    }

    fn verify(&self, scratch: &Path, pace: Pace<'_>) -> Result<Verified> {
        self.engine.verify(scratch, pace)
    }

    fn damage(&self) -> Option<String> {
        self.engine.damage()
    }

    fn trouble(&self) -> Trouble {
        self.engine.trouble()
    }
}

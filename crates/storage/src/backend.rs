//! The interface of storage engines.

use crate::{
    Batch, CheckpointVerifier, ColumnFamily, Extent, KeyFilter, Pace, Trouble, Verified, verify_rows,
};
use bytes::Bytes;
use std::ops::{Bound, RangeInclusive};
use std::path::Path;
use std::sync::Arc;
use thiserror::Error;

/// A durable, ordered byte store with atomic batches and snapshots, for one writer at a time and any number of readers.
///
/// A batch is visible at once, but durable only after the next [`Backend::flush`], or earlier. After a crash the store
/// contains a prefix of the batches, each of them complete. The rest is replayed from the raft log.
///
/// Keys and values are arbitrary bytes, with keys of at most [`Backend::key_bytes_max`] bytes.
pub trait Backend: Send + Sync + 'static {
    /// Returns the name of the engine. Members whose engines have the same name exchange the files of their checkpoints.
    /// Without a name, they exchange rows, which is slower.
    fn name(&self) -> Option<&'static str> {
        None
    }

    /// Returns the newest value of `key`.
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>>;

    /// Returns the value that `key` would have after a crash now, or an earlier one. `None` if it would have none, or
    /// if the engine does not know. Engines may flush without a call of [`Backend::flush`], for example when their
    /// memory is full. This shows how much is durable since then.
    fn get_durable(&self, _family: ColumnFamily, _key: &[u8]) -> Result<Option<Bytes>> {
        Ok(None)
    }

    /// Returns a snapshot of the current state, which later writes do not change.
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>>;

    /// Applies a batch atomically across column families.
    fn write(&self, batch: Batch) -> Result<()>;

    /// Blocks until everything written before the call is durable. Writers and readers can continue meanwhile.
    fn flush(&self) -> Result<()>;

    /// Writes a durable copy of the store to `dir`, which must not exist and must be on the same file system. Uses hard
    /// links if the engine can. The copy contains at least everything written before the call.
    fn checkpoint(&self, dir: &Path) -> Result<()>;

    /// Frees the space of deleted keys. Blocks until this is done, while readers and writers can continue.
    fn defragment(&self) -> Result<()>;

    /// Returns the extents with the flushed rows of a column family, or `None` if the engine cannot
    /// [`purge`](Self::purge) it. An engine that can must also implement [`Backend::get_durable`].
    fn extents(&self, _family: ColumnFamily) -> Result<Option<Vec<Extent>>> {
        Ok(None)
    }

    /// Frees the space of the flushed rows within `keys`, except for those that `keep` accepts. Unlike deletions, this
    /// writes nothing for the removed rows. It is not atomic, and may leave some of them.
    ///
    /// The rows also disappear from existing snapshots, and from the state after a crash. So the caller must make sure
    /// that neither needs them, and must never write these keys again.
    fn purge(
        &self,
        _family: ColumnFamily,
        _keys: &RangeInclusive<Bytes>,
        _keep: Option<KeyFilter>,
    ) -> Result<()> {
        Ok(())
    }

    /// Like [`Backend::purge`], but returns false if other work of the engine holds the rows. Call it again later.
    fn try_purge(
        &self,
        family: ColumnFamily,
        keys: &RangeInclusive<Bytes>,
        keep: Option<KeyFilter>,
    ) -> Result<bool> {
        self.purge(family, keys, keep).map(|()| true)
    }

    /// Does a bounded amount of housekeeping, such as merging small files. Called every few seconds.
    fn maintain(&self) -> Result<()> {
        Ok(())
    }

    /// Returns the space used on disk and in memory.
    fn sizes(&self) -> Result<Sizes>;

    /// Reports that the caller now caches `bytes` of the rows itself. An engine that can resize its cache uses that much
    /// less memory.
    fn reserve_memory(&self, _bytes: usize) {}

    /// Reports that one large request is being written in many batches. An engine can use larger write buffers for a
    /// while, within its memory limit.
    #[doc(hidden)]
    fn expect_burst(&self) {}

    /// Returns the maximum length of a key in bytes. A longer key may make the write fail like a disk error does, so
    /// callers must reject it before.
    fn key_bytes_max(&self) -> usize {
        u32::MAX as usize
    }

    /// Reads the whole store and compares its checksums. Damage is [`Error::Corrupt`]. The engine may create and remove
    /// the directory `scratch`, which is on the same file system. Readers and writers can continue meanwhile.
    fn verify(&self, _scratch: &Path, pace: Pace<'_>) -> Result<Verified> {
        verify_rows(&*self.snapshot()?, pace)
    }

    /// Returns the function that verifies this engine's checkpoints. Engines whose checkpoints link or copy files need
    /// one. Engines that write them row by row have compared the checksums already.
    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        None
    }

    /// Returns the first damage that a read, a write or the engine's own work has met. Must be cheap.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Returns the engine's warnings, errors and write stalls.
    fn trouble(&self) -> Trouble {
        Trouble::default()
    }
}

/// Returns the part of a store's memory that the caller may use for its cache of rows. The engine needs the rest for
/// unflushed writes, indexes and filters.
#[doc(hidden)]
pub fn reservable_bytes(memory_bytes: usize) -> usize {
    memory_bytes - (memory_bytes / 2).min(128 << 20).max(memory_bytes / 8)
}

/// Receives the position of a key among those that were asked for, and its value.
pub type ValueVisitor<'a> = dyn FnMut(usize, Result<Option<&[u8]>>) + 'a;

/// The store at one point in time. Cheap to hold, but the space of data that it can still see is not freed.
pub trait Snapshot: Send + Sync {
    /// Returns the value of `key` at that time.
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>>;

    /// Passes the value of each key to `visit`, with the position of the key. Engines can look up many keys together for
    /// less than as many calls of [`get`](Self::get) cost.
    fn get_many(&self, family: ColumnFamily, keys: &[&[u8]], visit: &mut ValueVisitor<'_>) {
        for (position, key) in keys.iter().enumerate() {
            match self.get(family, key) {
                Ok(value) => visit(position, Ok(value.as_deref())),
                Err(error) => visit(position, Err(error)),
            }
        }
    }

    /// Returns whether the reads of this thread have lately waited for the disk. Then [`get_many`](Self::get_many) is much
    /// faster than single lookups, and fills the engine's cache for them.
    fn waits_for_disk(&self) -> bool {
        false
    }

    /// Returns a cursor over the keys within the bounds, positioned before the first.
    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>>;
}

/// Iterates over a range in key order, either forward from its start or backward from its end, but not both.
pub trait Cursor {
    /// Moves to the next row and returns it; `None` at the end. The slices are valid until the next call.
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>>;

    /// Moves to the previous row and returns it; `None` at the start. The first call starts at the end of the range.
    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>>;

    /// Positions the cursor so that the following [`Cursor::next`] returns the first key at or after `key` within the
    /// range. `key` may be before or after the current position. Not for cursors that move backward.
    fn seek(&mut self, key: &[u8]) -> Result<()>;
}

/// Sizes in bytes, as precise as the engine knows them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sizes {
    /// Total size of the files.
    pub disk: u64,
    /// The part of `disk` that contains live data.
    pub in_use: u64,
    /// Memory for caches and unflushed writes.
    pub memory: u64,
}

/// An error of the engine. After a failed write or flush it is unknown what is on disk, so the store must not be
/// written again before a restart.
#[derive(Debug, Error)]
pub enum Error {
    /// The store could not be opened. Nothing was changed.
    #[error("cannot open the store at {path}: {reason}")]
    Open {
        /// Directory of the store.
        path: String,
        /// The engine's error, and what to do if that is known.
        reason: String,
    },
    /// Another process has opened the store.
    #[error("the store at {path} is in use by another process")]
    Locked {
        /// Directory of the store.
        path: String,
    },
    /// A checksum or the structure of the files is wrong, so their contents are lost.
    #[error(
        "the store is corrupt: {0}. Check the disk. If the member doesn't repair itself, rebuild it from the others (see \
         docs/operate/members.md#replace-one-member); if none of them has the data, restore the cluster from a backup"
    )]
    Corrupt(String),
    /// Reading or writing failed, for example because the disk is full.
    #[error("storage engine: {0}")]
    Engine(String),
}

/// Result of a storage operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

//! Wrappers of RocksDB's handles. They contain all lifetime extensions of this crate.

use crate::error::{runtime_error, unconfirmed_error};
use crate::info_log::InfoLog;
use bytes::Bytes;
use rocksdb::{DB, ReadOptions, SnapshotWithThreadMode};
use std::mem::transmute;
use std::sync::Arc;
use storage::{ColumnFamily, Error, Result, ValueVisitor, is_disk_error, read_with_retry};

/// An open database with the handles of its column families. Otherwise RocksDB would look them up by name for every
/// row.
pub(crate) struct Db {
    /// In the order of `ColumnFamily::ALL`. The references point into `rocks` and must never be returned with this
    /// lifetime.
    families: [&'static rocksdb::ColumnFamily; ColumnFamily::ALL.len()],
    rocks: Box<DB>,
    pub(crate) log: Arc<InfoLog>,
}

impl Db {
    /// Wraps an open database. Fails if a column family is missing.
    pub(crate) fn new(rocks: DB, log: Arc<InfoLog>) -> Result<Db> {
        let rocks = Box::new(rocks);
        let mut families = Vec::with_capacity(ColumnFamily::ALL.len());
        for family in ColumnFamily::ALL {
            let handle = rocks
                .cf_handle(family.name())
                .ok_or_else(|| Error::Engine(format!("no column family {}", family.name())))?;
            // SAFETY: the handle lives in a map owned by `*rocks`. The map is on the heap, does not move, and changes
            // only through `&mut DB`, which nothing here exposes: `Db` has no method on `&mut self`. The reference is
            // used only through `Db::family`, which limits it to the lifetime of `&self`, and `Db` owns `rocks`.
            families
                .push(unsafe { transmute::<&rocksdb::ColumnFamily, &'static rocksdb::ColumnFamily>(handle) });
        }
        let families = families
            .try_into()
            .map_err(|_| Error::Engine("families".to_owned()))?;
        Ok(Db { families, rocks, log })
    }

    /// Converts an error, and records it if it is damage.
    pub(crate) fn error(&self, error: rocksdb::Error) -> Error {
        self.log.damage.note(runtime_error(error))
    }

    pub(crate) fn rocks(&self) -> &DB {
        &self.rocks
    }

    pub(crate) fn family(&self, family: ColumnFamily) -> &rocksdb::ColumnFamily {
        self.families[family as usize]
    }

    /// Returns the handles of all column families.
    pub(crate) fn families(&self) -> impl Iterator<Item = &rocksdb::ColumnFamily> {
        self.families.iter().copied()
    }

    /// Returns the value of `key`, copied once.
    pub(crate) fn get(&self, family: ColumnFamily, key: &[u8], read: &ReadOptions) -> Result<Option<Bytes>> {
        let value = read_with_retry(|| {
            let value = self.rocks.get_pinned_cf_opt(self.family(family), key, read);
            value.map_err(|e| unconfirmed_error(e.into_string()))
        });
        let value = value.map_err(|e| self.log.damage.note(e))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    /// Looks up `keys` together, and passes their values to `visit` in the same order.
    pub(crate) fn get_many<K: AsRef<[u8]>>(
        &self,
        family: ColumnFamily,
        keys: &[K],
        read: &ReadOptions,
        visit: &mut ValueVisitor<'_>,
    ) {
        // RocksDB sorts the keys itself.
        let values = self
            .rocks
            .batched_multi_get_cf_opt(self.family(family), keys, false, read);
        for (position, value) in values.into_iter().enumerate() {
            match value {
                Ok(value) => visit(position, Ok(value.as_deref())),
                Err(error) => match self.error(error) {
                    // The second read has succeeded.
                    error if is_disk_error(&error) => match self.get(family, keys[position].as_ref(), read) {
                        Ok(value) => visit(position, Ok(value.as_deref())),
                        Err(error) => visit(position, Err(error)),
                    },
                    error => visit(position, Err(error)),
                },
            }
        }
    }
}

/// A snapshot that keeps its database open.
pub(crate) struct OwnedSnapshot {
    /// Options for reading from `snapshot`.
    read: ReadOptions,
    /// Declared before `db`, so that it is dropped first.
    snapshot: SnapshotWithThreadMode<'static, DB>,
    db: Arc<Db>,
}

impl OwnedSnapshot {
    pub(crate) fn new(db: Arc<Db>) -> OwnedSnapshot {
        let snapshot = db.rocks.snapshot();
        // SAFETY: the snapshot borrows `*db.rocks`, which is on the heap, is never moved or mutably borrowed, and lives
        // as long as any `Arc<Db>`. This type keeps one in a private field that is dropped after the snapshot. The
        // extended lifetime does not leave this type.
        let snapshot = unsafe {
            transmute::<SnapshotWithThreadMode<'_, DB>, SnapshotWithThreadMode<'static, DB>>(snapshot)
        };
        let mut read = ReadOptions::default();
        read.set_snapshot(&snapshot);
        OwnedSnapshot { read, snapshot, db }
    }

    pub(crate) fn db(&self) -> &Arc<Db> {
        &self.db
    }

    /// Returns the options for point reads from this snapshot.
    pub(crate) fn read(&self) -> &ReadOptions {
        &self.read
    }

    /// Creates options for a scan of this snapshot.
    pub(crate) fn scan_options(&self) -> ReadOptions {
        let mut read = ReadOptions::default();
        read.set_snapshot(&self.snapshot);
        read
    }
}

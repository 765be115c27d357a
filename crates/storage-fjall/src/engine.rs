//! Implementation of the storage interface with fjall.

use crate::cursor::RangeCursor;
use crate::directory::{journal_bytes, prepare};
use crate::error::{classify_open_error, open_error, runtime_error};
use crate::integrity;
use crate::key::{self, encode};
use crate::long_keys;
use crate::oldest_journal::OldestJournal;
use crate::options::Options;
use crate::snapshots::{DetachableSnapshot, Snapshots};
use bytes::Bytes;
use fjall::{Database, Keyspace, PersistMode, Readable};
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{
    Backend, Batch, ColumnFamily, Cursor, DamageRecord, Error, FailStop, Op, Pace, Result, Sizes, Snapshot,
    is_disk_error, read_with_retry, verify_rows,
};
use support::fs::sync_parent;

/// An open database and the keyspace of each column family, in the order of `ColumnFamily::ALL`.
struct Db {
    keyspaces: [Keyspace; ColumnFamily::ALL.len()],
    database: Database,
    /// Dropped after `database`, whose workers delete journals.
    oldest_journal: OldestJournal,
    damage: DamageRecord,
    snapshots: Snapshots,
}

struct Engine {
    db: Arc<Db>,
    path: PathBuf,
    options: Options,
    fail_stop: FailStop,
}

/// Opens the store in `path`, or creates one if the directory is missing or empty. The directory stays locked until the
/// store and all of its snapshots are dropped.
pub fn open(path: &Path, options: Options) -> Result<Arc<dyn Backend>> {
    let is_new = !path.exists();
    let db = read_with_retry(|| Db::open(path, options))?;
    if is_new {
        sync_parent(path).map_err(|e| open_error(path, e))?;
    }
    let path = path.to_owned();
    Ok(Arc::new(Engine {
        db: Arc::new(db),
        path,
        options,
        fail_stop: FailStop::default(),
    }))
}

impl Db {
    fn open(path: &Path, options: Options) -> Result<Db> {
        prepare(path)?;
        let found = integrity::check_files(path)?;
        let database = options
            .store(path)
            .open()
            .map_err(|e| classify_open_error(path, e))?;
        let known = |name: &str| ColumnFamily::ALL.iter().any(|family| family.name() == name);
        if let Some(foreign) = database.list_keyspace_names().iter().find(|name| !known(name)) {
            let reason = format!(
                "unknown keyspace {foreign}: the database belongs to another program or a newer version"
            );
            return Err(open_error(path, reason));
        }
        found.check_keyspaces(&database)?;
        let mut keyspaces = Vec::with_capacity(ColumnFamily::ALL.len());
        for family in ColumnFamily::ALL {
            let keyspace = database.keyspace(family.name(), || options.family(family));
            keyspaces.push(keyspace.map_err(|e| classify_open_error(path, e))?);
        }
        found.check_tables(&keyspaces)?;
        let keyspaces = keyspaces.try_into().map_err(|_| open_error(path, "keyspaces"))?;
        Ok(Db {
            keyspaces,
            database,
            oldest_journal: OldestJournal::new(path),
            damage: DamageRecord::default(),
            snapshots: Snapshots::default(),
        })
    }

    /// Converts an error, and records it if it is damage.
    fn error(&self, error: fjall::Error) -> Error {
        self.damage.note(runtime_error(error))
    }

    /// Returns a copy of the value of `key`. `get` reads a stored row, whose value keeps its whole block in memory.
    fn read(
        &self,
        key: &[u8],
        get: impl Fn(Vec<u8>) -> fjall::Result<Option<fjall::UserValue>>,
    ) -> Result<Option<Bytes>> {
        let value = read_with_retry(|| match get(encode(key)).map_err(runtime_error)? {
            Some(row) if key::is_long(key) => Ok(long_keys::decode(&row)?
                .remove(long_keys::suffix(key))
                .map(Bytes::from)),
            value => Ok(value.map(|value| Bytes::copy_from_slice(&value))),
        });
        value.map_err(|e| self.damage.note(e))
    }

    /// Fails if a flush or a compaction has failed. fjall then rejects writes, and its workers have ended.
    fn check_background(&self) -> Result<()> {
        self.database.persist(PersistMode::Buffer).map_err(runtime_error)
    }

    /// Writes the memtable to a table. fjall's own method would wait for ever after a failure of its workers.
    fn flush_memtable(&self, keyspace: &Keyspace) -> Result<()> {
        keyspace.rotate_memtable().map_err(runtime_error)?;
        loop {
            self.check_background()?;
            if keyspace.sealed_memtable_count() == 0 {
                return Ok(());
            }
            #[expect(clippy::disallowed_methods, reason = "fjall has no notification")]
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
    }

    fn keyspace(&self, family: ColumnFamily) -> &Keyspace {
        &self.keyspaces[family as usize]
    }

    /// Reduces `batch` to one change per key. All changes of a fjall batch have the same sequence number, so the order
    /// of two changes to one key would be lost. fjall also has no range deletions.
    fn net_changes(&self, batch: Batch) -> Result<BTreeMap<(ColumnFamily, Bytes), Option<Bytes>>> {
        let mut net = BTreeMap::new();
        for op in batch.into_ops() {
            match op {
                Op::Put(family, key, value) => {
                    net.insert((family, key), Some(value));
                }
                Op::Delete(family, key) => {
                    net.insert((family, key), None);
                }
                Op::DeleteRange(family, start, end) if start < end => {
                    for (_, value) in net.range_mut((family, start.clone())..(family, end.clone())) {
                        *value = None;
                    }
                    let (snapshot, bounds) = (
                        self.snapshots.open(&self.database),
                        (Bound::Included(&start[..]), Bound::Excluded(&end[..])),
                    );
                    let mut rows = RangeCursor::new(&snapshot, &self.keyspaces, family, &self.damage, bounds);
                    while let Some((key, _)) = rows.next()? {
                        net.insert((family, Bytes::copy_from_slice(key)), None);
                    }
                }
                Op::DeleteRange(..) => {}
            }
        }
        Ok(net)
    }

    /// Converts `batch` to a batch of stored rows.
    fn prepare_write(&self, batch: Batch) -> Result<fjall::OwnedWriteBatch> {
        let net = self.net_changes(batch)?;
        let mut out = fjall::OwnedWriteBatch::with_capacity(self.database.clone(), net.len());
        let mut shared_rows = BTreeMap::new();
        for ((family, key), value) in net {
            let keyspace = self.keyspace(family);
            if !key::is_long(&key) {
                match value {
                    Some(value) => out.insert(keyspace, encode(&key), &value[..]),
                    None => out.remove(keyspace, encode(&key)),
                }
                continue;
            }
            let row = match shared_rows.entry((family, encode(&key))) {
                Entry::Occupied(row) => row.into_mut(),
                Entry::Vacant(row) => {
                    let stored = keyspace.get(encode(&key)).map_err(|e| self.error(e))?;
                    row.insert(long_keys::decode(stored.as_deref().unwrap_or_default())?)
                }
            };
            match value {
                Some(value) => row.insert(long_keys::suffix(&key).to_vec(), value.to_vec()),
                None => row.remove(long_keys::suffix(&key)),
            };
        }
        for ((family, key), row) in shared_rows {
            match row.is_empty() {
                true => out.remove(self.keyspace(family), key),
                false => out.insert(self.keyspace(family), key, long_keys::encode(&row)),
            }
        }
        Ok(out)
    }

    /// Writes the contents of `snapshot` to a new database.
    fn copy(&self, snapshot: &fjall::Snapshot, dir: &Path, options: Options) -> Result<()> {
        let copy = Db::open(dir, options)?;
        for family in ColumnFamily::ALL {
            let mut rows = snapshot.iter(self.keyspace(family)).peekable();
            if rows.peek().is_none() {
                continue;
            }
            let mut tables = copy.keyspace(family).start_ingestion().map_err(runtime_error)?;
            for row in rows {
                let (key, value) = row.into_inner().map_err(|e| self.error(e))?;
                tables.write(key, value).map_err(runtime_error)?;
            }
            tables.finish().map_err(runtime_error)?;
        }
        copy.database.persist(PersistMode::SyncAll).map_err(runtime_error)
    }
}

impl Engine {
    /// Returns the damage that may have caused `error`, or else `error`. fjall names neither the file of an I/O error nor
    /// the error that has ended its workers, so this reads all rows.
    fn diagnose(&self, error: Error) -> Error {
        let has_lost_workers = matches!(
            self.db.database.persist(PersistMode::Buffer),
            Err(fjall::Error::Poisoned)
        );
        if !has_lost_workers && !is_disk_error(&error) {
            return error;
        }
        match self
            .snapshot()
            .and_then(|rows| verify_rows(&*rows, Pace::UNLIMITED))
        {
            Err(damage @ Error::Corrupt(_)) => damage,
            _ => error,
        }
    }
}

impl Backend for Engine {
    fn name(&self) -> Option<&'static str> {
        Some("fjall")
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.db.read(key, |key| self.db.keyspace(family).get(key))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        Ok(Arc::new(OwnedSnapshot {
            snapshot: self.db.snapshots.open(&self.db.database),
            db: self.db.clone(),
        }))
    }

    fn write(&self, batch: Batch) -> Result<()> {
        self.db.snapshots.add_written(batch.bytes(), &self.db.keyspaces);
        self.fail_stop.guard(|| {
            let out = self.db.prepare_write(batch).map_err(|e| self.diagnose(e))?;
            out.commit().map_err(|e| self.diagnose(runtime_error(e)))
        })
    }

    fn flush(&self) -> Result<()> {
        self.db.oldest_journal.update();
        self.fail_stop.guard(|| {
            self.db
                .database
                .persist(PersistMode::SyncData)
                .map_err(|e| self.diagnose(runtime_error(e)))
        })
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        let failed = |e: io::Error| Error::Engine(format!("cannot write a copy to {}: {e}", dir.display()));
        if dir.try_exists().map_err(failed)? {
            return Err(failed(io::ErrorKind::AlreadyExists.into()));
        }
        // Use a temporary name until the copy is complete.
        let mut unfinished = dir.as_os_str().to_owned();
        unfinished.push(".tmp");
        let unfinished = PathBuf::from(unfinished);
        match fs::remove_dir_all(&unfinished) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(failed(e)),
            _ => {}
        }
        let snapshot = self.db.database.snapshot();
        let options = Options {
            memory_bytes: 0,
            worker_threads: 1,
            ..self.options
        };
        let copied = self.db.copy(&snapshot, &unfinished, options);
        // Opening cuts off the 64 MiB that the empty journal has reserved. A snapshot would contain them.
        let copied = copied.and_then(|()| Db::open(&unfinished, options).map(drop));
        if copied.is_err() {
            // The first error matters more than a failed cleanup, and the next attempt cleans up as well.
            let _ = fs::remove_dir_all(&unfinished);
        }
        copied.map_err(|e| self.diagnose(e))?;
        fs::rename(&unfinished, dir)
            .and_then(|()| sync_parent(dir))
            .map_err(failed)
    }

    fn defragment(&self) -> Result<()> {
        for keyspace in &self.db.keyspaces {
            self.db.flush_memtable(keyspace).map_err(|e| self.diagnose(e))?;
            keyspace
                .major_compact()
                .map_err(|e| self.diagnose(self.db.error(e)))?;
        }
        self.db.check_background()
    }

    fn damage(&self) -> Option<String> {
        self.db.damage.get()
    }

    fn sizes(&self) -> Result<Sizes> {
        let tables = self.db.keyspaces.iter().map(Keyspace::disk_space).sum::<u64>();
        let journals = journal_bytes(&self.path).map_err(|e| Error::Engine(e.to_string()))?;
        let memtables = self.db.database.write_buffer_size();
        Ok(Sizes {
            disk: tables + journals,
            // Of the journals, count only what is not in a table yet.
            in_use: tables + memtables.min(journals),
            memory: self.db.database.cache_size() + memtables,
        })
    }

    fn key_bytes_max(&self) -> usize {
        key::BYTES_MAX
    }
}

/// A snapshot that keeps its database open.
struct OwnedSnapshot {
    snapshot: Arc<DetachableSnapshot>,
    db: Arc<Db>,
}

impl Snapshot for OwnedSnapshot {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.db
            .read(key, |key| self.snapshot.get(&self.db.keyspaces, family, key))
    }

    fn scan(
        &self,
        family: ColumnFamily,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        Ok(Box::new(RangeCursor::new(
            &self.snapshot,
            &self.db.keyspaces,
            family,
            &self.db.damage,
            bounds,
        )))
    }
}

//! A storage engine from outside: sorted maps in memory, which each flush writes to one file. It uses only the public items
//! of `quorate::storage`. It is meant to be read, and is too slow for real data.

use parking_lot::Mutex;
use quorate::Bytes;
use quorate::storage::{
    Backend, Batch, CheckpointVerifier, ColumnFamily, Cursor, Error, Op, OpenOptions, Result, Sizes,
    Snapshot, Verified, rows,
};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Bound::{self, Excluded, Included};
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Many engines limit their keys. This one only claims to, which is enough for every member to reject longer ones.
pub const KEY_BYTES_MAX: usize = 4096;

const FILE: &str = "example.db";
const NEW_FILE: &str = "example.db.new";

/// Opens the store in `dir`, or creates one if the directory is missing or empty. A real engine would size its caches by
/// the options.
pub fn open(dir: &Path, _options: OpenOptions) -> Result<Arc<dyn Backend>> {
    fs::create_dir_all(dir).map_err(failed)?;
    let mut maps = Maps::default();
    for entry in fs::read_dir(dir).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        if name == FILE {
            rows::read(&dir.join(FILE), &mut |family, key, value| {
                maps.0[family as usize].insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                Ok(())
            })?;
        } else if name != NEW_FILE {
            // The store of another engine must not be taken for an empty one.
            let (path, reason) = (
                dir.display().to_string(),
                format!("{} is not a file of this engine", name.display()),
            );
            return Err(Error::Open { path, reason });
        }
    }
    Ok(Arc::new(Engine {
        dir: Mutex::new(dir.to_owned()),
        maps: Mutex::new(Arc::new(maps)),
    }))
}

struct Engine {
    /// Locked during a flush, so that an older state cannot replace a newer one.
    dir: Mutex<PathBuf>,
    /// A write copies the maps if a snapshot shares them.
    maps: Mutex<Arc<Maps>>,
}

#[derive(Clone, Default)]
struct Maps([BTreeMap<Bytes, Bytes>; ColumnFamily::ALL.len()]);

impl Engine {
    /// Replaces the file in `dir` by the current state. A crash leaves the old file or the new one.
    fn save(&self, dir: &Path) -> Result<()> {
        let mut file = rows::Writer::create(&dir.join(NEW_FILE))?;
        rows::visit(&*self.snapshot()?, &mut |family, key, value| {
            file.push(family, key, value)
        })?;
        file.finish()?;
        fs::rename(dir.join(NEW_FILE), dir.join(FILE)).map_err(failed)?;
        let sync = |dir: &Path| File::open(dir)?.sync_all();
        sync(dir).and_then(|()| sync(&dir.join(".."))).map_err(failed)
    }
}

impl Backend for Engine {
    fn key_bytes_max(&self) -> usize {
        KEY_BYTES_MAX
    }

    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.maps.lock().get(family, key)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        Ok(self.maps.lock().clone())
    }

    fn write(&self, batch: Batch) -> Result<()> {
        let mut shared = self.maps.lock();
        let Maps(maps) = Arc::make_mut(&mut shared);
        for op in batch.into_ops() {
            match op {
                Op::Put(family, key, value) => drop(maps[family as usize].insert(key, value)),
                Op::Delete(family, key) => drop(maps[family as usize].remove(&key)),
                Op::DeleteRange(family, start, end) => {
                    maps[family as usize].retain(|key, _| !(&start..&end).contains(&key));
                }
            }
        }
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        self.save(&self.dir.lock())
    }

    fn checkpoint(&self, dir: &Path) -> Result<()> {
        fs::create_dir(dir).map_err(failed)?;
        self.save(dir)
    }

    /// Only an engine whose checkpoints link or copy files needs this. Without it, a received checkpoint is opened and read.
    fn checkpoint_verifier(&self) -> Option<CheckpointVerifier> {
        Some(|dir, _pace| {
            rows::read(&dir.join(FILE), &mut |_, _, _| Ok(()))?;
            let bytes = fs::metadata(dir.join(FILE)).map_err(failed)?.len();
            Ok(Verified::Intact { bytes })
        })
    }

    fn defragment(&self) -> Result<()> {
        self.flush()
    }

    fn sizes(&self) -> Result<Sizes> {
        let mut bytes = 0;
        rows::visit(&*self.snapshot()?, &mut |_, key, value| {
            bytes += (key.len() + value.len()) as u64;
            Ok(())
        })?;
        Ok(Sizes {
            disk: bytes,
            in_use: bytes,
            memory: bytes,
        })
    }
}

impl Snapshot for Maps {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.0[family as usize].get(key).cloned())
    }

    fn scan(
        &self,
        family: ColumnFamily,
        (low, high): (Bound<&[u8]>, Bound<&[u8]>),
    ) -> Result<Box<dyn Cursor + '_>> {
        let bounds = (low.map(Bytes::copy_from_slice), high.map(Bytes::copy_from_slice));
        Ok(Box::new(MapCursor {
            map: &self.0[family as usize],
            rest: bounds.clone(),
            low: bounds.0,
        }))
    }
}

struct MapCursor<'a> {
    map: &'a BTreeMap<Bytes, Bytes>,
    /// The lower bound of the scan, to which a seek can return.
    low: Bound<Bytes>,
    /// The keys that were not returned yet. `BTreeMap::range` panics on reversed bounds, so it gets one at a time.
    rest: (Bound<Bytes>, Bound<Bytes>),
}

impl Cursor for MapCursor<'_> {
    fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        let row = self.map.range((self.rest.0.clone(), Bound::Unbounded)).next();
        let row = row.filter(|(key, _)| self.rest.contains(*key));
        Ok(row.map(|(key, value)| {
            self.rest.0 = Excluded(key.clone());
            (&key[..], &value[..])
        }))
    }

    fn prev(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        let row = self
            .map
            .range((Bound::Unbounded, self.rest.1.clone()))
            .next_back();
        let row = row.filter(|(key, _)| self.rest.contains(*key));
        Ok(row.map(|(key, value)| {
            self.rest.1 = Excluded(key.clone());
            (&key[..], &value[..])
        }))
    }

    fn seek(&mut self, key: &[u8]) -> Result<()> {
        let key = Bytes::copy_from_slice(key);
        self.rest.0 = match (self.low.clone(), Bound::Unbounded).contains(&key) {
            true => Included(key),
            false => self.low.clone(),
        };
        Ok(())
    }
}

fn failed(error: io::Error) -> Error {
    Error::Engine(error.to_string())
}

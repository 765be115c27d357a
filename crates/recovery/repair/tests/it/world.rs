//! A stopped member with damage, and the stores that other members send.

use apply::ConsistentIndex;
use bytes::Bytes;
use model::{LogIndex, Term};
use parking_lot::Mutex;
use raft_engine::consensus::HardState;
use repair::{Change, Site, StoreOpener};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Error, Pace, Result, Sizes, Snapshot, Verified};
use wal::{Dir, FaultyDir, MemoryDir, Metadata, Record, SnapshotMarker, Wal};

pub const IDENTITY: (u64, u64) = (7, 9);
/// The log has the entries after `MARKER` up to `LAST`, all of term 2.
pub const MARKER: u64 = 10;
pub const LAST: u64 = 20;
pub const STATE: HardState = HardState {
    term: 4,
    vote: 8,
    commit: 15,
};

/// A file in a store that makes its verification fail. Reading the applied index does not notice it.
pub const ROTTEN: &str = "rotten";

/// Writes a store at an index and a term.
pub fn write_store(dir: &Path, (index, term): (u64, u64), is_rotten: bool) {
    let (store, mut batch) = (MemoryBackend::new(), Batch::new());
    let (index, term, configuration) = (LogIndex(index), Term(term), Bytes::new());
    ConsistentIndex {
        index,
        term,
        configuration,
    }
    .store(&mut batch, true);
    store.write(batch).unwrap();
    store.checkpoint(dir).unwrap();
    if is_rotten {
        fs::write(dir.join(ROTTEN), "").unwrap();
    }
}

pub fn position_of(dir: &Path) -> Option<(u64, u64)> {
    let applied = ConsistentIndex::load(&*MemoryBackend::open(dir).ok()?.snapshot().ok()?).ok()?;
    Some((applied.index.0, applied.term.0)).filter(|_| applied.index.0 > 0)
}

struct Store(MemoryBackend, bool);

impl Backend for Store {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(family, key)
    }
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        self.0.snapshot()
    }
    fn write(&self, _: Batch) -> Result<()> {
        panic!("a repair changes no store")
    }
    fn flush(&self) -> Result<()> {
        self.0.flush()
    }
    fn checkpoint(&self, dir: &Path) -> Result<()> {
        self.0.checkpoint(dir)
    }
    fn defragment(&self) -> Result<()> {
        self.0.defragment()
    }
    fn sizes(&self) -> Result<Sizes> {
        self.0.sizes()
    }
    fn verify(&self, _: &Path, _: Pace<'_>) -> Result<Verified> {
        match self.1 {
            true => Err(Error::Corrupt("a bit has flipped".to_owned())),
            false => Ok(Verified::Intact { bytes: 0 }),
        }
    }
}

fn opener() -> StoreOpener {
    Arc::new(|dir| {
        Ok(Arc::new(Store(
            MemoryBackend::open(dir)?,
            dir.join(ROTTEN).exists(),
        )))
    })
}

/// The disks of a member.
pub struct World {
    pub dir: tempfile::TempDir,
    pub log: MemoryDir,
}

fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

fn copy(from: &Path, to: &Path) {
    if from.is_symlink() {
        std::os::unix::fs::symlink(fs::read_link(from).unwrap(), to).unwrap();
    } else if from.is_dir() {
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(|entry| entry.unwrap()) {
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    } else if from.exists() {
        fs::copy(from, to).unwrap();
    }
}

impl World {
    /// Creates a member whose store is at index 12, with the files of an earlier repair and of an operator.
    pub fn new(is_store_damaged: bool, is_log_damaged: bool) -> World {
        let world = World {
            dir: scratch(),
            log: MemoryDir::new(),
        };
        fs::create_dir(world.path("")).unwrap();
        write_store(&world.path("store.2"), (12, 2), is_store_damaged);
        write_store(&world.path("damaged.1.store.1"), (1, 1), true);
        fs::write(world.path("damaged.1.notes"), "").unwrap();
        std::os::unix::fs::symlink("store.2", world.path("store")).unwrap();

        let options = wal::Options {
            segment_bytes: 4096,
            background: false,
            fsync: true,
        };
        let metadata = Metadata {
            member: IDENTITY.0,
            cluster: IDENTITY.1,
        };
        let mut wal = Wal::create_in(Arc::new(world.log.clone()), &metadata.encode(), options).unwrap();
        for index in 1..=LAST {
            wal.append(&[Record::Entry {
                kind: 0,
                index,
                term: 2,
                data: &[1; 300],
            }])
            .unwrap();
        }
        wal.append(&[Record::State(&STATE.encode())]).unwrap();
        wal.save_snapshot_marker(SnapshotMarker {
            index: MARKER,
            term: 2,
            conf_state: Bytes::new(),
        })
        .unwrap();
        if is_log_damaged {
            let name = world.segments(".wal").swap_remove(0);
            let mut bytes = world.log.read(&name).unwrap();
            bytes[1000] ^= 1;
            world.log.write(&name, bytes);
        }
        world
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("member").join(name)
    }

    /// Returns the names in the log's directory that end with `suffix`.
    pub fn segments(&self, suffix: &str) -> Vec<String> {
        let mut names = self.log.list().unwrap();
        names.retain(|name| name.ends_with(suffix));
        names
    }

    pub fn site(&self) -> Site {
        Site::new(self.dir.path(), Arc::new(self.log.clone()), opener()).with_segment_bytes(4096)
    }

    /// Returns a site on which an operation fails: in `member` the one with this number, or else that in the log.
    /// `durable` follows the state of `member` at its last sync.
    pub fn failing_site(&self, in_log: bool, operation: u64, durable: &Path) -> Site {
        let log = FaultyDir::new(Arc::new(self.log.clone()));
        if in_log {
            log.fail_after(operation, 5);
        }
        let (member, durable, count) = (self.path(""), durable.to_owned(), Mutex::new(0));
        copy(&member, &durable);
        Site::new(self.dir.path(), Arc::new(log), opener())
            .with_segment_bytes(4096)
            .observed(move |change| {
                if change == Change::Synced {
                    fs::remove_dir_all(&durable)?;
                    copy(&member, &durable);
                }
                let mut count = count.lock();
                *count += 1;
                match !in_log && *count == operation + 1 {
                    true => Err(std::io::Error::other("crash")),
                    false => Ok(()),
                }
            })
    }

    /// Returns the states after a crash. The record and the other names survive independently of each other.
    pub fn crashes(&self, durable: &Path) -> Vec<World> {
        let current = self.path("");
        let pairs = [
            (&*current, &*current),
            (&current, durable),
            (durable, &current),
            (durable, durable),
        ];
        let crash = |(seed, (names, record)): (u64, (&Path, &Path))| {
            let log = if seed == 0 {
                self.log.clone()
            } else {
                self.log.crash(seed)
            };
            let world = World { dir: scratch(), log };
            copy(names, &world.path(""));
            let _ = fs::remove_file(world.path("repair"));
            copy(&record.join("repair"), &world.path("repair"));
            world
        };
        (0..).zip(pairs).map(crash).collect()
    }
}

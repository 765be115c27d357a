//! A stopped member with damage, and the stores that other members send.

use bytes::Bytes;
use model::{LogIndex, Term};
use raft_engine::consensus::HardState;
use startup::repair::{MemberFiles, StoreOpener};
use state_machine::ConsistentIndex;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Error, Pace, Result, Sizes, Snapshot, Verified};
use wal::{MemoryDir, Metadata, Record, SnapshotMarker, Wal};

pub(super) const IDENTITY: (u64, u64) = (7, 9);
/// The log has the entries after `MARKER` up to `LAST`, all of term 2.
pub(super) const MARKER: u64 = 10;
const LAST: u64 = 20;
const STATE: HardState = HardState {
    term: 4,
    vote: 8,
    commit: 15,
};

/// A file in a store that makes its verification fail. Reading the applied index does not notice it.
const ROTTEN: &str = "rotten";

/// Writes a store at an index and a term.
pub(super) fn write_store(dir: &Path, (index, term): (u64, u64), is_rotten: bool) {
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

pub(super) fn position_of(dir: &Path) -> Option<(u64, u64)> {
    let applied = ConsistentIndex::load(&*MemoryBackend::open(dir).ok()?.snapshot().ok()?).ok()?;
    (applied.index.0 > 0).then_some((applied.index.0, applied.term.0))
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
pub(super) struct Member {
    pub dir: tempfile::TempDir,
    pub log: MemoryDir,
}

impl Member {
    /// Creates a member whose store is at index 12, with the files of an earlier repair and of an operator.
    pub(super) fn new(is_store_damaged: bool) -> Member {
        let member = Member {
            dir: tempfile::tempdir().unwrap(),
            log: MemoryDir::new(),
        };
        fs::create_dir(member.path("")).unwrap();
        write_store(&member.path("store.2"), (12, 2), is_store_damaged);
        write_store(&member.path("damaged.1.store.1"), (1, 1), true);
        fs::write(member.path("damaged.1.notes"), "").unwrap();
        std::os::unix::fs::symlink("store.2", member.path("store")).unwrap();

        let options = wal::Options {
            segment_bytes: 4096,
            background: false,
            fsync: true,
        };
        let metadata = Metadata {
            member: IDENTITY.0,
            cluster: IDENTITY.1,
        };
        let mut wal = Wal::create_in(Arc::new(member.log.clone()), &metadata.encode(), options).unwrap();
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
        member
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("member").join(name)
    }

    pub(super) fn site(&self) -> MemberFiles {
        MemberFiles::new(self.dir.path(), Arc::new(self.log.clone()), opener()).with_segment_bytes(4096)
    }
}

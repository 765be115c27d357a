//! A data directory that an operator can put aside, copy and mount elsewhere.

use crate::operator::error::text;
use crate::operator::writes::Writes;
use crate::oracle::Violation;
use crate::world::bit_rot;
use crate::world::store::Stores;
use startup::data_dir::{self, NewMember, StoreOpener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

pub const SEGMENT_BYTES: u64 = 16 << 10;

/// Places of the log on a volume: the default, a directory of its own, and one that it shares with the data directory.
pub const LOG_DIRS: [&str; 3] = ["data/member/wal", "log", ""];

/// Files of the operator, in the data directory and in that of the log. No step may remove them.
const OWN_FILES: [&[&str]; 2] = [
    &["notes", "member/store.backup", "member/snap/backup.db"],
    &["backup.db", "my.wal", "spare-keys.tmp"],
];

/// The state of a volume when its repair began, or before its log was damaged.
#[derive(Clone)]
pub struct BeforeRepair {
    /// ID of the simulated store.
    pub store: String,
    pub log: wal::Recovered,
    pub is_log_damaged: bool,
    pub completed_repairs: u64,
}

/// A file system with a data directory and a log, and what the checks know about it.
pub struct Volume {
    pub root: PathBuf,
    /// The data directory.
    pub dir: PathBuf,
    /// The directory of the log.
    pub wal: PathBuf,
    pub stores: Arc<Stores>,
    /// The writes that a process on it has shown last.
    pub writes: Writes,
    /// Whether a process on it has had a quorum.
    pub has_served: bool,
    /// Time at which a process on it has first served.
    pub served_since: Option<crate::world::time::Nanos>,
    /// Whether it began as a further member of a running cluster.
    pub has_joined: bool,
    /// Whether it began as a first member of a cluster without data.
    pub has_founded: bool,
    /// Whether all starts since it was forced had the flag.
    pub has_force_flag: bool,
    /// Whether it was copied from a volume that has continued since.
    pub is_copy: bool,
    /// Whether its cluster has removed its member.
    pub was_removed: bool,
    /// The host whose address its cluster lists for its member.
    pub address: Option<usize>,
    /// The founding that it was forced from, at the address that it had there.
    pub forced_from: Option<u128>,
    /// The founding that a process on it has reported last.
    pub founding: Option<u128>,
    /// The number of changes of volumes at the time when it yielded to another history for good.
    pub yielded_at: Option<u64>,
    /// Whether a version without the placeholder has run on it last.
    pub lacks_placeholder: bool,
    /// Index of the last entry that etcd has left, until Quorate starts.
    pub etcd_log_end: Option<u64>,
    pub before_repair: Option<BeforeRepair>,
    pub has_operators_files: bool,
}

impl Volume {
    /// `log_dir` is one of [`LOG_DIRS`].
    pub fn empty(root: PathBuf, log_dir: &str) -> io::Result<Volume> {
        let dir = root.join("data");
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(bit_rot::ENABLED), "")?;
        Ok(Volume {
            wal: root.join(log_dir).components().collect(),
            root,
            dir,
            stores: Arc::default(),
            writes: Writes::default(),
            has_served: false,
            served_since: None,
            has_joined: false,
            has_founded: false,
            has_force_flag: false,
            is_copy: false,
            was_removed: false,
            address: None,
            forced_from: None,
            founding: None,
            yielded_at: None,
            lacks_placeholder: false,
            etcd_log_end: None,
            before_repair: None,
            has_operators_files: false,
        })
    }

    /// Returns a copy as a disk snapshot makes it: the state after a crash.
    pub fn copy_to(&self, root: PathBuf) -> io::Result<Volume> {
        copy_tree(&self.root, &root)?;
        let log_dir = self.wal.strip_prefix(&self.root).map_err(io::Error::other)?;
        Ok(Volume {
            dir: root.join("data"),
            wal: root.join(log_dir).components().collect(),
            root,
            before_repair: self.before_repair.clone(),
            stores: Arc::new(self.stores.crashed(0)),
            writes: self.writes.clone(),
            ..*self
        })
    }

    pub fn is_damaged(&self) -> bool {
        let repair = startup::repair::Record::load(&self.dir).ok().flatten();
        self.store_dir().join(bit_rot::ROTTEN).exists()
            || repair.is_some_and(|it| it.is_pending())
            || self.before_repair.is_some()
    }

    /// Returns the path of the store: the link, or the directory that a file in its place names.
    pub fn store_dir(&self) -> PathBuf {
        let pointer = self.dir.join("member/store");
        std::fs::read_to_string(&pointer).map_or(pointer, |name| self.dir.join("member").join(name))
    }

    pub fn store_path(&self) -> Result<PathBuf, Violation> {
        let store = data_dir::current_store(&self.dir).map_err(text)?;
        Ok(store.ok_or("the volume has no store")?)
    }

    /// Returns the store, which a running node shares.
    pub fn current_store(&self) -> Result<Arc<dyn storage::Backend>, Violation> {
        self.stores.open(&self.store_path()?).map_err(text)
    }

    /// Reads a copy of the log, because a process may have locked it.
    pub fn log(&self) -> Result<wal::Recovered, Violation> {
        let copy = wal::MemoryDir::new();
        for entry in fs::read_dir(&self.wal).map_err(text)?.flatten() {
            if let (Ok(name), Ok(bytes)) = (entry.file_name().into_string(), fs::read(entry.path())) {
                copy.write(&name, bytes);
            }
        }
        let log = wal::Wal::inspect(&copy).map_err(text)?;
        Ok(log.ok_or("the volume has no log")?.recovered)
    }

    fn operators_files(&self) -> impl Iterator<Item = PathBuf> {
        let places = [&self.dir, &self.wal].into_iter().zip(OWN_FILES);
        places.flat_map(|(dir, names)| names.iter().map(move |name| dir.join(name)))
    }

    /// Adds the operator's files to the directories of a running member.
    pub fn add_operators_files(&mut self) -> io::Result<()> {
        self.has_operators_files = true;
        self.operators_files()
            .try_for_each(|path| fs::write(path, "the operator's"))
    }

    pub fn check_operators_files(&self) -> Result<(), Violation> {
        let mut expected = self.operators_files().filter(|_| self.has_operators_files);
        match expected.find(|path| !path.is_file()) {
            Some(path) => Err(format!("the operator's file {} was removed", path.display())),
            None => Ok(()),
        }
    }

    pub fn opener(&self) -> StoreOpener {
        let stores = self.stores.clone();
        Arc::new(move |dir: &Path| {
            fs::create_dir_all(dir).map_err(|error| storage::Error::Engine(error.to_string()))?;
            bit_rot::open(&stores, dir)
        })
    }

    /// Does the work of `quorateutl snapshot restore` on an empty volume.
    pub fn restore(
        &mut self,
        snapshot: &Path,
        member: &NewMember,
        bump: u64,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let (unfinished, store) = (
            self.dir.join("member/store.unfinished"),
            self.dir.join("member/store"),
        );
        data_dir::create_for_restore(&self.dir)?;
        member.fill_store(
            &backup::BboltReader::open(snapshot)?,
            self.opener()(&unfinished)?,
            bump,
        )?;
        fs::rename(unfinished, store)?;
        let options = wal::Options {
            segment_bytes: SEGMENT_BYTES,
            background: false,
            fsync: true,
        };
        member.create_log(&self.wal, options)?;
        Ok(())
    }
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(entry.path())?, target)?;
        } else if kind.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

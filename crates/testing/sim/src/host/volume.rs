//! A data directory that an operator can put aside, copy and mount elsewhere.

use crate::host::writes::Writes;
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::bit_rot;
use crate::world::disk::{Disk, Flip};
use crate::world::store::Stores;
use startup::data_dir::{self, NewMember, StoreOpener};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use wal::Dir;

pub(crate) const SEGMENT_BYTES: u64 = 16 << 10;

/// Places of the log on a volume: the default, a directory of its own, and one that it shares with the data directory.
pub(crate) const LOG_DIRS: [&str; 3] = ["data/member/wal", "log", ""];

/// Files of the operator, in the data directory and in that of the log. No step may remove them.
const OWN_FILES: [&[&str]; 2] = [
    &["notes", "member/store.backup", "member/snap/backup.db"],
    &["backup.db", "my.wal", "spare-keys.tmp"],
];

/// The use of `--force-new-cluster` by the latest processes on a volume.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ForceFlag {
    #[default]
    Absent,
    Given,
    /// A process has served with it, and all later ones have had it too.
    Spent,
}

/// The state of a volume when its repair began, or before its log was damaged.
#[derive(Clone)]
pub(crate) struct BeforeRepair {
    /// ID of the simulated store.
    pub store: String,
    /// `None` if too little of it is left.
    pub log: Option<wal::Recovered>,
    pub is_log_damaged: bool,
    pub completed_repairs: u64,
    /// The highest commit index in its cluster.
    pub committed: u64,
}

/// A file system with a data directory and a log, and what the checks know about it.
#[derive(Clone, Default)]
pub(crate) struct Volume {
    pub root: PathBuf,
    /// The data directory.
    pub dir: PathBuf,
    /// The directory of the log.
    pub wal: PathBuf,
    pub stores: Arc<Stores>,
    /// The log of a running node. Starts and tools use the real files in `wal` instead.
    pub disk: Disk,
    pub has_node: bool,
    /// The root of the volume that this one was copied from, or its own.
    pub original: PathBuf,
    /// The number of its history in the simulation, and its founding at the end of its last process.
    pub history: Option<usize>,
    pub last_founding: Option<startup::founding::FoundingId>,
    /// Whether an old copy has led its history back.
    pub is_split: bool,
    /// Whether its original ran too. Both can then have had a quorum, even in one term.
    pub is_forked: bool,
    pub flipped: Option<Flip>,
    pub is_cut: bool,
    /// The revision above which it must first serve after its recovery.
    pub must_exceed: Option<i64>,
    /// The applied index at which each write was first seen.
    pub shown_at: BTreeMap<u32, u64>,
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
    /// Whether a process on it has served in a cluster with other members.
    pub has_had_peers: bool,
    /// The operator's `--initial-cluster` at its restore or first start.
    pub(crate) initial_cluster: Option<String>,
    /// The `--initial-cluster` that the operator uses with this volume, in place of the usual one.
    pub(crate) own_initial_cluster: Option<String>,
    /// Whether all starts since it was forced had the flag.
    pub has_force_flag: bool,
    /// Whether any process on it has had `--force-new-cluster`, so that the flag may be spent.
    pub has_seen_force_flag: bool,
    pub force_flag: ForceFlag,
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
    pub(crate) fn empty(root: PathBuf, log_dir: &str) -> io::Result<Volume> {
        let dir = root.join("data");
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(bit_rot::ENABLED), "")?;
        Ok(Volume {
            wal: root.join(log_dir).components().collect(),
            original: root.clone(),
            root,
            dir,
            ..Volume::default()
        })
    }

    /// Returns a copy as a disk snapshot makes it: the state after a crash.
    pub(crate) fn copy_to(&self, root: PathBuf) -> io::Result<Volume> {
        self.save_log()?;
        copy_tree(&self.root, &root)?;
        let log_dir = self.wal.strip_prefix(&self.root).map_err(io::Error::other)?;
        let mut copy = Volume {
            dir: root.join("data"),
            wal: root.join(log_dir).components().collect(),
            root,
            stores: Arc::new(self.stores.crashed(0)),
            disk: Disk::new(),
            has_node: false,
            ..self.clone()
        };
        copy.forget_unlogged_writes();
        Ok(copy)
    }

    /// A member shows committed writes before its own log has them.
    pub(crate) fn forget_unlogged_writes(&mut self) {
        if !self.writes.is_empty()
            && let Ok(log) = self.log()
        {
            self.writes.retain(|write| self.shown_at[write] <= end_of(&log).1);
        }
    }

    fn real_log(&self) -> BTreeMap<String, Vec<u8>> {
        let entries = fs::read_dir(&self.wal).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| {
                entry
                    .file_name()
                    .into_string()
                    .ok()
                    .zip(fs::read(entry.path()).ok())
            })
            .collect()
    }

    fn simulated_log(&self) -> BTreeMap<String, Vec<u8>> {
        let (files, names) = (self.disk.files(), self.disk.list().unwrap_or_default());
        names
            .iter()
            .filter_map(|name| Some((name.clone(), files.read(name)?)))
            .collect()
    }

    /// Moves the log to the simulated disk. If it is unchanged since a kill, its last writes are still not durable.
    pub(crate) fn load_log(&mut self) {
        let real = self.real_log();
        if real != self.simulated_log() {
            self.disk = Disk::with_files(in_memory(real));
        }
        self.has_node = true;
    }

    /// Brings the real files of the log up to date.
    pub(crate) fn save_log(&self) -> io::Result<()> {
        if !self.has_node {
            return Ok(());
        }
        fs::create_dir_all(&self.wal)?;
        self.real_log()
            .keys()
            .try_for_each(|name| fs::remove_file(self.wal.join(name)))?;
        self.simulated_log()
            .iter()
            .try_for_each(|(name, bytes)| fs::write(self.wal.join(name), bytes))
    }

    /// Changes the log, whether a node runs or not.
    pub(crate) fn change_log<T>(&mut self, change: impl FnOnce(&mut Disk) -> T) -> Result<T, Violation> {
        let has_node = self.has_node;
        if !has_node {
            self.load_log();
        }
        let result = change(&mut self.disk);
        self.save_log().map_err(text)?;
        self.has_node = has_node;
        Ok(result)
    }

    pub(crate) fn flip(&mut self, flip: Flip) -> Result<(), Violation> {
        self.flipped = Some(flip.clone());
        self.change_log(|disk| flip.apply(&disk.files()))
    }

    pub(crate) fn forget_released_flip(&mut self) {
        self.flipped.take_if(|flip| self.disk.open(&flip.name).is_err());
    }

    pub(crate) fn is_damaged(&self) -> bool {
        let repair = startup::repair::Record::load(&self.dir).ok().flatten();
        self.store_dir().join(bit_rot::ROTTEN).exists()
            || repair.is_some_and(|it| it.is_pending())
            || self.before_repair.is_some()
            || self.is_cut
            || self
                .flipped
                .as_ref()
                .is_some_and(|flip| self.disk.open(&flip.name).is_ok())
    }

    /// Returns the path of the store: the link, or the directory that a file in its place names.
    pub(crate) fn store_dir(&self) -> PathBuf {
        let pointer = self.dir.join("member/store");
        std::fs::read_to_string(&pointer).map_or(pointer, |name| self.dir.join("member").join(name))
    }

    pub(crate) fn store_path(&self) -> Result<PathBuf, Violation> {
        let store = data_dir::current_store(&self.dir).map_err(text)?;
        Ok(store.ok_or("the volume has no store")?)
    }

    /// Returns the store, which a running node shares.
    pub(crate) fn current_store(&self) -> Result<Arc<dyn storage::Backend>, Violation> {
        self.stores.open(&self.store_path()?).map_err(text)
    }

    /// Reads the log as it would be without a flipped bit.
    pub(crate) fn log(&self) -> Result<wal::Recovered, Violation> {
        let copy = in_memory(if self.has_node {
            self.simulated_log()
        } else {
            self.real_log()
        });
        self.flipped.iter().for_each(|flip| flip.apply(&copy));
        let log = wal::Wal::inspect(&copy).map_err(text)?;
        Ok(log.ok_or("the volume has no log")?.recovered)
    }

    fn operators_files(&self) -> impl Iterator<Item = PathBuf> {
        let places = [&self.dir, &self.wal].into_iter().zip(OWN_FILES);
        places.flat_map(|(dir, names)| names.iter().map(move |name| dir.join(name)))
    }

    /// Adds the operator's files to the directories of a running member.
    pub(crate) fn add_operators_files(&mut self) -> io::Result<()> {
        self.has_operators_files = true;
        for name in OWN_FILES[1] {
            self.disk.files().write(name, "the operator's".into());
        }
        self.operators_files()
            .try_for_each(|path| fs::write(path, "the operator's"))
    }

    pub(crate) fn check_operators_files(&self) -> Result<(), Violation> {
        let mut expected = self.operators_files().filter(|_| self.has_operators_files);
        match expected.find(|path| !path.is_file()) {
            Some(path) => Err(format!("the operator's file {} was removed", path.display())),
            None => Ok(()),
        }
    }

    pub(crate) fn opener(&self) -> StoreOpener {
        let stores = self.stores.clone();
        Arc::new(move |dir: &Path| {
            fs::create_dir_all(dir).map_err(|error| storage::Error::Engine(error.to_string()))?;
            bit_rot::open(&stores, dir)
        })
    }

    /// Does the work of `quorateutl snapshot restore` on an empty volume.
    pub(crate) fn restore(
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
            &snapshot::BboltReader::open(snapshot)?,
            self.opener()(&unfinished)?,
            bump,
            data_dir::NextRevision::ByLeader,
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

fn in_memory(files: BTreeMap<String, Vec<u8>>) -> wal::MemoryDir {
    let dir = wal::MemoryDir::new();
    files
        .into_iter()
        .for_each(|(name, bytes)| dir.write(&name, bytes));
    dir
}

/// Returns the term and the index of the last entry.
pub(crate) fn end_of(log: &wal::Recovered) -> (u64, u64) {
    let last = log.entries.last().map(|entry| (entry.term, entry.index));
    last.unwrap_or((log.marker.term, log.marker.index))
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

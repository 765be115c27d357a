//! A restored store beside the member's own files, and its conversion into a member.
//!
//! ```text
//! quorate-restoring/store      the restored store
//! quorate-restoring/digest     written when the store is complete
//! quorate-restoring/decided    written when all members have agreed; removed before the member runs
//! ```

use crate::Error;
use apply::ConsistentIndex;
use backup::BboltReader;
use membership::{Change, Cluster, RowFamily};
use model::{LogIndex, Term};
use raft_engine::Configuration;
use raft_engine::consensus::bootstrap_entries;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};
use support::fs::{sync_dir, sync_parent};
use wal::{Metadata, Record, SnapshotMarker, Wal};

/// The staging directory of a member.
#[derive(Clone)]
pub(crate) struct Staging {
    dir: PathBuf,
    member: PathBuf,
    log: PathBuf,
}

impl Staging {
    pub fn new(data_dir: &Path, log_dir: &Path) -> Staging {
        Staging {
            dir: data_dir.join("quorate-restoring"),
            member: data_dir.join("member"),
            log: log_dir.to_owned(),
        }
    }

    /// Returns whether the member has a store or a log, of Quorate or of etcd.
    pub fn has_member(&self) -> Result<bool, Error> {
        let names = match fs::read_dir(&self.member) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            entries => entries?.collect::<io::Result<_>>()?,
        };
        let has_store = names.iter().any(|entry| {
            let name = entry.file_name();
            name == "snap" || name.to_string_lossy().starts_with("store")
        });
        Ok(has_store || Wal::exists(&self.log)?)
    }

    /// Returns the digest of a complete store that an earlier start has left for the same initial members.
    pub fn digest(&self, initial: &Cluster) -> io::Result<Option<u64>> {
        let numbers = read_numbers(&self.dir.join("digest"))?;
        Ok(match numbers[..] {
            [digest, cluster] if cluster == initial.id().0 => Some(digest),
            _ => None,
        })
    }

    /// Creates the directory, empty. Returns its path.
    pub fn reset(&self) -> io::Result<&Path> {
        self.remove()?;
        fs::DirBuilder::new().mode(0o700).create(&self.dir)?;
        sync_parent(&self.dir)?;
        Ok(&self.dir)
    }

    /// Removes the directory. The markers go first, so that they never describe a partial store.
    pub fn remove(&self) -> io::Result<()> {
        if !self.dir.exists() {
            return Ok(());
        }
        for marker in ["digest", "decided"] {
            match fs::remove_file(self.dir.join(marker)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.and_then(|()| sync_dir(&self.dir))?,
            }
        }
        fs::remove_dir_all(&self.dir)
    }

    /// Creates the store from a snapshot, with the members of `initial`.
    pub fn fill(
        &self,
        snapshot: &BboltReader,
        open_store: &dyn Fn(&Path) -> storage::Result<Arc<dyn Backend>>,
        bump: u64,
        initial: &Cluster,
        digest: u64,
    ) -> Result<(), Error> {
        let mut rows = Batch::new();
        let mut cluster = Cluster::new(initial.id());
        for member in initial.members() {
            let added = cluster.apply(&Change::Add(member.clone()), None);
            for row in added.map_err(|rejection| io::Error::other(rejection.message()))? {
                let family = match row.family {
                    RowFamily::Members => ColumnFamily::Members,
                    RowFamily::Meta => ColumnFamily::Meta,
                };
                rows.put(family, row.key, row.value.unwrap_or_default());
            }
        }
        let voters: Vec<u64> = initial.members().map(|member| member.id.0).collect();
        applied(&voters).store(&mut rows, true);
        snapshot.restore(open_store(&self.dir.join("store"))?, bump, rows)?;
        Ok(write_numbers(
            &self.dir.join("digest"),
            &[digest, initial.id().0],
        )?)
    }

    /// Records the decision to start with the store.
    pub fn decide(&self, identity: Metadata, initial: &Cluster) -> io::Result<()> {
        let mut numbers = vec![identity.cluster, identity.member];
        numbers.extend(initial.members().map(|member| member.id.0));
        write_numbers(&self.dir.join("decided"), &numbers)
    }

    /// Converts the store into a member if that was decided. Can be repeated after a crash at any point.
    pub fn install(&self) -> Result<(), Error> {
        let numbers = read_numbers(&self.dir.join("decided"))?;
        let [cluster, member, ref voters @ ..] = numbers[..] else {
            return Ok(());
        };
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.member)?;
        sync_parent(&self.member)?;
        if self.dir.join("store").exists() {
            fs::rename(self.dir.join("store"), self.member.join("store"))?;
        }
        sync_dir(&self.member)?;
        self.create_log(Metadata { member, cluster }, voters)?;
        Ok(self.remove()?)
    }

    /// Creates a log that begins after the store's state, so that a member without data gets a snapshot.
    fn create_log(&self, identity: Metadata, voters: &[u64]) -> Result<(), Error> {
        if Wal::exists(&self.log)? {
            // A version without this crate ignores the staging directory, and can have run the member.
            let log = Wal::read(&self.log)?;
            let last = log.map_or(0, |log| {
                log.entries.last().map_or(log.marker.index, |entry| entry.index)
            });
            if last > voters.len() as u64 {
                return Ok(());
            }
            for entry in fs::read_dir(&self.log)? {
                let path = entry?.path();
                if path.extension().is_some_and(|extension| extension == "wal") {
                    fs::remove_file(path)?;
                }
            }
        }
        let additions: Vec<_> = voters.iter().map(|id| (*id, Default::default())).collect();
        let (entries, state) = bootstrap_entries(&additions);
        let state = state.encode();
        let entries = entries.iter().map(|entry| Record::Entry {
            kind: entry.kind,
            index: entry.index,
            term: entry.term,
            data: &entry.data,
        });
        let applied = applied(voters);
        let mut wal = Wal::create(&self.log, &identity.encode(), wal::Options::default())?;
        wal.append(&entries.chain([Record::State(&state)]).collect::<Vec<_>>())?;
        wal.sync()?;
        Ok(wal.save_snapshot_marker(SnapshotMarker {
            index: applied.index.0,
            term: applied.term.0,
            conf_state: applied.configuration,
        })?)
    }
}

/// Returns the position after one entry for each member, as in the log of any new cluster.
fn applied(voters: &[u64]) -> ConsistentIndex {
    let configuration = Configuration {
        voters: voters.to_vec(),
        ..Configuration::default()
    };
    ConsistentIndex {
        index: LogIndex(voters.len() as u64),
        term: Term(1),
        configuration: configuration.encode().into(),
    }
}

/// Returns the numbers in a file, or none if it does not exist.
fn read_numbers(path: &Path) -> io::Result<Vec<u64>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        text => text?,
    };
    let numbers = text.lines().map(|line| u64::from_str_radix(line, 16));
    let invalid = |_| io::Error::other(format!("{} is damaged; empty the data directory", path.display()));
    numbers.collect::<Result<_, _>>().map_err(invalid)
}

/// Creates a file atomically and durably.
fn write_numbers(path: &Path, numbers: &[u64]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    for number in numbers {
        writeln!(file, "{number:x}")?;
    }
    file.sync_all()?;
    fs::rename(temporary, path)?;
    sync_parent(path)
}

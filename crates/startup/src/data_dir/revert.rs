//! Gives a data directory back to etcd, which continues as the same member.
//!
//! etcd's database is written under a temporary name, and the log is rewritten in place. Quorate can still start then.
//! The rename of the database to `member/snap/db` changes the owner. The marker and the store are removed last.
//!
//! The log is rewritten in place because its directory may be a mount point or contain other files.

use crate::bugs::DataDirBug;
use crate::data_dir::log::{Log, last_index, term_at};
use crate::data_dir::open::State;
use crate::data_dir::store::{Store, remove_stores};
use crate::data_dir::take_over::{check_identity, check_voters, mark};
use crate::data_dir::{DataDir, marker};
use crate::files::error::{At, fail};
use crate::files::layout::Layout;
use crate::files::{Disk, Result};
use model::{LogIndex, Request, Revision};
use raft_engine::consensus::HardState;
use snapshot::{BboltReader, Steps};
use state_machine::ConsistentIndex;
use state_machine::membership::{Member, Version};
use std::io;
use std::path::{Path, PathBuf};
use support::member_dir;
use support::seeded_bugs::seeded_bug;
use wal::{Entry, Recovered, SnapshotMarker};

/// Advice for a member that was killed while it joined or installed a snapshot.
const INCOMPLETE: &str = "the store does not match the raft log: check --wal-dir; if it is right, start quorate, wait \
                          until it is ready, and stop it again";

impl DataDir {
    /// Converts the directory for etcd, and returns the version of etcd that can continue. Returns `None` if the
    /// directory belongs to etcd already.
    ///
    /// After a failure or a crash, no data is lost, and this can be repeated.
    pub fn revert(self) -> Result<Option<Version>> {
        self.revert_with_progress(|_| Box::new(|_, _| {}))
    }

    /// Like [`DataDir::revert`], and shows the progress.
    pub fn revert_with_progress(self, progress: Steps) -> Result<Option<Version>> {
        let (disk, layout) = (&self.disk, &self.layout);
        let (store, recorded, has_database) = match self.state {
            State::Etcd(import) => {
                // Without a database that is known to be usable, leftovers are not known to be redundant.
                if import.is_ok() {
                    disk.sync_dir(&layout.snap())?;
                    remove_leftovers(disk, layout)?;
                }
                return Ok(None);
            }
            State::Quorate(recorded) => {
                let store = layout.current_store()?;
                let store = store.map(|path| Store::open(&path, &self.open_store));
                (store.transpose()?, recorded, None)
            }
            State::Unmarked { store, has_database } => (store.map(|store| *store), None, Some(has_database)),
        };
        let Some(mut store) = store else {
            fail!(
                "{} has neither a store nor a database: check --data-dir",
                layout.member.display()
            );
        };
        let Some(log) = Log::read(&layout.wal)? else {
            fail!("there is no raft log: check --wal-dir");
        };
        check_identity(layout, recorded, log.identity)?;
        check_voters(&store)?;
        let own = log.identity.member;
        let is_member = store.cluster.member(own).is_some() || store.cluster.is_removed(own);
        let applied = ConsistentIndex {
            configuration: store.configuration().encode().into(),
            ..store.applied.clone()
        };
        let (Some(version), Some(remaining), true) = (
            store.cluster.version(),
            log_after(log.contents(), &applied),
            is_member,
        ) else {
            fail!("{INCOMPLETE}");
        };

        store.repair_and_flush()?;
        match has_database {
            Some(has_database) => mark(disk, layout, has_database)?,
            // The process that wrote the placeholder may have died before the sync.
            None => disk.sync_dir(&layout.snap())?,
        }
        let database = write_snapshot(disk, layout, &store, version, progress)?;
        replace_log(disk, &layout.wal, &log, &remaining)?;
        disk.rename(&database, &layout.database())?;
        drop(store);
        remove_leftovers(disk, layout)?;
        Ok(Some(version_needed(version, &remaining.entries)))
    }
}

/// Returns the oldest etcd that can open a database of the version `stored`, and apply the entries after it. The store of
/// a killed member can lack the entry that raises the cluster version, on which an older etcd panics.
fn version_needed(stored: Version, entries: &[Entry]) -> Version {
    let requests = entries.iter().filter(|entry| entry.is_normal());
    let set = requests.filter_map(|entry| {
        let command = state_machine::decode_entry(LogIndex(entry.index), entry.data.clone()).ok()??;
        match command.request {
            Request::ClusterVersionSet(request) => request.ver.parse().ok(),
            _ => None,
        }
    });
    set.fold(stored, Version::max)
}

/// Returns the part of the log that the store lacks, with term and vote. `None` if the log does not continue the store.
fn log_after(log: &Recovered, applied: &ConsistentIndex) -> Option<Recovered> {
    let (index, last) = (applied.index.0, last_index(log));
    if term_at(log, index)? != applied.term.0 {
        return None;
    }
    let state = HardState::decode(log.hard_state.clone())?.repaired(index, last, term_at(log, last)?);
    let later = log.entries.iter().filter(|entry| entry.index > index);
    Some(Recovered {
        metadata: log.metadata.clone(),
        marker: SnapshotMarker {
            index,
            term: applied.term.0,
            conf_state: applied.configuration.clone(),
        },
        entries: later.cloned().collect(),
        hard_state: state.encode().into(),
        torn_tail: None,
    })
}

/// Writes etcd's `.snap` file, and its database under a temporary name, which is returned.
fn write_snapshot(
    disk: &Disk,
    layout: &Layout,
    store: &Store,
    version: Version,
    progress: Steps,
) -> Result<PathBuf> {
    let view = store.keys.view();
    let source = snapshot::Source {
        view: &view,
        applied: (store.applied.index, store.applied.term),
        configuration: &store.applied.configuration,
        // etcd 3.5 has no storage version.
        version: &match version < Version::new(3, 6) {
            true => String::new(),
            false => version.to_string(),
        },
    };
    let measuring = progress("measuring");
    let pages = snapshot::compute_layout(&source).at(&store.path)?;
    drop(measuring);
    let writing = progress("writing");
    let database = disk.write_unfinished(&layout.database(), |file| {
        snapshot::write_with_progress(&source, pages, file, &writing).map_err(io::Error::other)
    })?;
    drop(writing);
    verify(&database, store, progress)?;

    let members: Vec<_> = store.cluster.members().map(Member::to_pb).collect();
    let removed: Vec<_> = store.cluster.removed().collect();
    let v2_store =
        state_machine::membership::v2_store(&members, &removed, &version.to_string(), source.applied.0.0);
    let (name, contents) = snapshot::snap_file(&source, v2_store);
    disk.replace_file(&layout.snap().join(name), &contents)?;
    Ok(database)
}

/// Reads the database back, because it is about to become the only copy on this member.
fn verify(path: &Path, store: &Store, progress: Steps) -> Result<()> {
    let database = BboltReader::open(path).at(path)?;
    let comparing = progress("comparing");
    let written = database.hash_kv(Revision(0)).at(path)?;
    let expected = store.keys.hash_kv(Revision(0)).at(&store.path)?;
    drop(comparing);
    let violations = database.check_with_progress(progress("checking")).at(path)?;
    if written.hash != expected.hash || !violations.is_empty() {
        fail!(
            "the new database differs from the store; the directory still belongs to Quorate, add etcd as a new member \
             instead"
        );
    }
    Ok(())
}

/// Replaces the files of the log by one segment in etcd's format.
#[seeded_bug(DataDirBug::ForeignFilesRemoved, disk.sync_dir(dir) => {
    let others = std::fs::read_dir(dir).at(dir)?.flatten();
    for other in others.filter(|other| other.file_name() != *old.inspection.replacement_name) {
        let _ = disk.remove_file(&other.path());
    }
    _
})]
#[seeded_bug(DataDirBug::OldSegmentsNotSynced, disk.sync_dir(dir) => Ok(()))]
fn replace_log(disk: &Disk, dir: &Path, old: &Log, new: &Recovered) -> Result<()> {
    let (_, contents) = new.to_etcd_segment();
    disk.replace_file(&dir.join(&old.inspection.replacement_name), &contents)?;
    for name in &old.inspection.files {
        disk.remove_file(&dir.join(name))?;
    }
    // etcd reads all segments, also those before a gap.
    disk.sync_dir(dir)
}

/// Removes Quorate's files from a directory that belongs to etcd.
fn remove_leftovers(disk: &Disk, layout: &Layout) -> Result<()> {
    marker::remove(disk, layout)?;
    remove_stores(disk, layout)?;
    disk.remove_tree(&layout.unfinished_store())?;
    for name in member_dir::SCRATCH {
        disk.remove_tree(&layout.member.join(name))?;
    }
    disk.remove_file(&layout.member.join(member_dir::NEW_STORE_LINK))?;
    disk.remove_file(&layout.imported_database())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Command;
    use model::pb::membershippb::ClusterVersionSetRequest;

    #[test]
    fn the_named_etcd_knows_the_versions_of_both_store_and_log() {
        let needed = |stored, logged: &str| {
            let request = Request::ClusterVersionSet(ClusterVersionSetRequest { ver: logged.into() });
            let entries = [Default::default(), Command::new(1, request).encode()].map(|data| Entry {
                kind: 0,
                index: 1,
                term: 1,
                data,
            });
            version_needed(Version::new(3, stored), &entries).major_minor()
        };
        assert_eq!(needed(7, "3.8.0"), "3.8");
        assert_eq!(needed(8, "3.7.0"), "3.8", "the database is not downgraded yet");
        assert_eq!(needed(6, "3.6.0"), "3.6");
    }
}

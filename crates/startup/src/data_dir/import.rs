//! Converts etcd's database to a store at the same position in the log.
//!
//! The log needs no conversion, because its files and entries have etcd's format. The member applies the entries after
//! the database as after any restart.

use crate::bugs::DataDirBug;
use crate::data_dir::etcd_members::{Membership, Sources};
use crate::data_dir::log::{Log, last_index, term_at};
use crate::data_dir::new_member::RESTORED_FROM;
use crate::data_dir::voters::{configuration_of, list};
use crate::data_dir::{KnownMembers, log_progress};
use crate::files::error::{At, fail};
use crate::files::{Error, Layout, Result};
use model::{ClusterId, LogIndex, Term};
use raft_engine::Configuration;
use snapshot::{BboltReader, Restored, SnapFile, snap_file_name};
use state_machine::ConsistentIndex;
use state_machine::membership::{Cluster, Version};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily, Op};
use support::seeded_bugs::seeded_bug;
use tracing::{info, warn};
use wal::Recovered;

/// A database of etcd.
pub(crate) struct Database {
    pub(crate) path: PathBuf,
    pub(crate) reader: BboltReader,
    /// Index of the last entry that it includes; 0 if it was never used.
    pub(crate) index: u64,
}

impl Database {
    fn read(file: File, path: PathBuf) -> Result<Database> {
        let reader = BboltReader::read(file).at(&path)?;
        let index = number(&reader, "consistent_index").at(&path)?;
        Ok(Database { path, reader, index })
    }

    /// Returns the database that etcd would start with. `file` is `member/snap/db`.
    #[seeded_bug(DataDirBug::ReceivedSnapshotIgnored, received.is_file() => false)]
    pub(crate) fn select(layout: &Layout, file: &File, log: Option<&Log>) -> Result<Database> {
        let path = layout.database();
        let database = Database::read(file.try_clone().at(&path)?, path)?;
        let marker = log.map_or(0, |log| log.contents().marker.index);
        let received = layout.received_database(marker);
        if database.index >= marker || !received.is_file() {
            return Ok(database);
        }
        Database::read(File::open(&received).at(&received)?, received)
    }

    /// Returns the members and the cluster version as the database has them.
    fn cluster(&self) -> Result<Cluster> {
        let path = &self.path;
        let rows = self.reader.member_rows().at(path)?;
        let members = rows.ops().iter().filter_map(|op| match op {
            Op::Put(_, key, value) => Some((key.clone(), value.clone())),
            _ => None,
        });
        let version = self.reader.get("cluster", b"clusterVersion").at(path)?;
        Cluster::load_from_etcd(members.collect(), version.map(Into::into)).at(path)
    }

    /// Reads all pages, because etcd stores and sends them without checksums.
    fn check_pages(&self) -> Result<()> {
        let violations = self
            .reader
            .check_before_restore(log_progress("checking"))
            .at(&self.path)?;
        match violations.first() {
            Some(first) => fail!(
                "the database is corrupt: {first}, and {} more errors",
                violations.len() - 1
            ),
            None => Ok(()),
        }
    }

    /// Fills an empty store, which also gets `rows`. The store is durable when this returns.
    fn fill(
        &self,
        backend: Arc<dyn Backend>,
        term: u64,
        membership: &Membership,
        mut rows: Batch,
    ) -> Result<Restored> {
        let members: Vec<_> = membership.members.values().cloned().collect();
        let applied = ConsistentIndex {
            index: LogIndex(self.index),
            term: Term(term),
            configuration: configuration_of(members.iter()).encode().into(),
        };
        applied.store(&mut rows, true);
        let cluster =
            Cluster::from_members(ClusterId(0), members).with_removed(membership.removed.iter().copied());
        for row in cluster.rows() {
            rows.put(ColumnFamily::Members, row.key, row.value.unwrap_or_default());
        }
        let reader = self.reader.observed(log_progress("importing"));
        reader
            .and_then(|reader| reader.take_over(backend, rows))
            .at(&self.path)
    }
}

/// A database that continues in the log, with its members.
pub(crate) struct Import {
    database: Database,
    term: u64,
    /// Whether etcd's tools have restored it, and no leader has continued it.
    is_restored: bool,
    pub(crate) members: KnownMembers,
}

impl Import {
    /// Checks everything that does not need the whole database.
    pub(crate) fn plan(layout: &Layout, database: Database, log: &Log) -> Result<Import> {
        let contents = log.contents();
        let cluster = database.cluster()?;
        let storage = database.reader.storage_version().at(&database.path)?;
        let storage = storage.and_then(|version| version.parse::<Version>().ok());
        check_version(cluster.version().max(storage))?;
        let term = check_log(contents, &database)?;

        let marker = &contents.marker;
        // etcd 3.8 writes no such file, and only the members of versions before 3.7 depend on it.
        let file = fs::read(layout.snap().join(snap_file_name(marker.index, marker.term)));
        let snapshot = file
            .ok()
            .and_then(|file| SnapFile::decode(&file))
            .unwrap_or_default();
        let configuration = match marker.index {
            0 => Some(Configuration::default()),
            // Markers of etcd 3.4 have no configuration.
            _ => [&marker.conf_state[..], &snapshot.configuration]
                .into_iter()
                .filter_map(Configuration::decode)
                .find(|configuration| !configuration.voters.is_empty()),
        };
        let membership = Membership::at_start(&Sources {
            database: &cluster,
            configuration,
            v2_store: &snapshot.v2_store,
            entries: &contents.entries[..(database.index - marker.index) as usize],
            own: Some(log.identity.member),
        })?;
        warn_of_differences(&membership, &cluster);
        Ok(Import {
            members: KnownMembers::new(membership, log)?,
            // Only a restore writes a marker before the first election, which begins term 2.
            is_restored: term == 1 && marker.index > 0,
            database,
            term,
        })
    }

    /// Checks the whole database, and fills the store that `open` returns.
    pub(crate) fn run(&self, open: impl FnOnce() -> Result<Arc<dyn Backend>>) -> Result<Restored> {
        let database = &self.database;
        info!(
            path = %database.path.display(),
            bytes = database.reader.bytes(),
            index = database.index,
            "found etcd's database; importing it"
        );
        database.check_pages()?;
        let mut rows = Batch::new();
        if self.is_restored {
            // The restore has removed the former members.
            rows.put(ColumnFamily::Meta, RESTORED_FROM, "");
        }
        database.fill(open()?, self.term, self.members.membership(), rows)
    }
}

/// Adds the context and the way out to an error of an import.
pub(crate) fn explain(layout: &Layout, error: Error) -> Error {
    let cause = match error {
        Error::InUse(_) => "another process uses it: stop that etcd first".to_owned(),
        error => error.to_string(),
    };
    Error::Failed(format!(
        "cannot import etcd's database {}: {cause}. etcd can still start on this directory; if the error remains, take \
         a snapshot there, and restore it with quorateutl snapshot restore",
        layout.database().display()
    ))
}

/// Checks that the newest version that a database names is understood.
fn check_version(version: Option<Version>) -> Result<()> {
    match version {
        Some(version) if version.cluster() > Version::NEWEST => fail!(
            "it was written by etcd {}; downgrade the cluster to {} first",
            version.major_minor(),
            Version::NEWEST.major_minor()
        ),
        _ => Ok(()),
    }
}

/// Checks that the log continues where the database ends. Returns the term there.
fn check_log(log: &Recovered, database: &Database) -> Result<u64> {
    let (applied, first, last) = (database.index, log.marker.index, last_index(log));
    if applied < first {
        fail!(
            "the raft log begins after entry {first}, but the database ends with entry {applied}; the database was \
             replaced by an older one, or --wal-dir is wrong"
        );
    }
    let Some(term) = term_at(log, applied) else {
        fail!(
            "the raft log ends with entry {last}, but the database has entry {applied}; check --wal-dir, or start etcd \
             until it has caught up"
        );
    };
    match number(&database.reader, "term").at(&database.path)? {
        stored if stored == term => {}
        0 => fail!("it was used only by an etcd before 3.5; upgrade etcd first"),
        stored => fail!(
            "entry {applied} has term {term} in the raft log and {stored} in the database; the log belongs to other \
             data, or an etcd before 3.5 ran last"
        ),
    }
    let requests = log
        .entries
        .iter()
        .filter(|entry| entry.is_normal() && !entry.data.is_empty());
    for entry in requests.filter(|entry| entry.index > applied) {
        if let Err(error) = state_machine::decode_entry(LogIndex(entry.index), entry.data.clone()) {
            fail!(
                "entry {} of the raft log cannot be applied ({error}); was it written by a newer etcd?",
                entry.index
            );
        }
    }
    Ok(term)
}

/// Converts the database of a snapshot that an etcd has sent, and returns its index and term. `configuration` and
/// `v2_store` come from the snapshot's message. `open` returns the empty store.
pub fn import_received_snapshot(
    path: &Path,
    configuration: &[u8],
    v2_store: &[u8],
    open: impl FnOnce() -> storage::Result<Arc<dyn Backend>>,
) -> Result<(u64, u64)> {
    let database = Database::read(File::open(path).at(path)?, path.to_owned())?;
    database.check_pages()?;
    let term = number(&database.reader, "term").at(path)?;
    let cluster = database.cluster()?;
    let membership = Membership::of_raft(&Sources {
        database: &cluster,
        configuration: Configuration::decode(configuration).filter(|found| !found.voters.is_empty()),
        v2_store,
        entries: &[],
        own: None,
    })?;
    warn_of_differences(&membership, &cluster);
    let restored = database.fill(open().at(path)?, term, &membership, Batch::new())?;
    info!(
        revision = restored.revision.0,
        keys = restored.keys,
        index = database.index,
        "converted etcd's database to a store"
    );
    Ok((database.index, term))
}

fn warn_of_differences(membership: &Membership, database: &Cluster) {
    let differences = membership.differences(database);
    if !differences.is_empty() {
        warn!(
            members = list(differences),
            "etcd's database has outdated members; using those of the raft log, as etcd does"
        );
    }
}

/// Returns a number of the bucket `meta`; 0 if it has no such row.
fn number(database: &BboltReader, name: &str) -> snapshot::Result<u64> {
    let Some(row) = database.get("meta", name.as_bytes())? else {
        return Ok(0);
    };
    let invalid = |row: Vec<u8>| snapshot::Error::Database(format!("{name} has {} bytes", row.len()));
    row.try_into().map(u64::from_be_bytes).map_err(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_accepted_up_to_etcd_3_8() {
        let check = |version: &str| check_version(version.parse().ok()).map_err(|error| error.to_string());
        for version in ["", "3.5.0", "3.8.0", "3.8.2"] {
            assert_eq!(check(version), Ok(()), "{version}");
        }
        let refusal = "it was written by etcd 3.9; downgrade the cluster to 3.8 first";
        assert_eq!(check("3.9.0"), Err(refusal.to_owned()));
    }
}

//! `snapshot restore`

use crate::cli::{NewMember, Restore};
use crate::directory::open_database;
use crate::{Result, log, progress};
use apply::ConsistentIndex;
use backup::BboltReader;
use bytes::Bytes;
use ctl::Failure;
use membership::{Change, Cluster, InitialCluster, Member, RowFamily, check_urls};
use model::{LogIndex, MemberId, Term};
use raft_engine::Configuration;
use raft_engine::consensus::{HardState, bootstrap_entries};
use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use storage::{Batch, ColumnFamily};
use support::fs::sync_dir;
use wal::{Metadata, Record, SnapshotMarker, Wal};

pub fn run(flags: &Restore, timeout: Duration) -> Result {
    let [snapshot] = &flags.args[..] else {
        return Err(Failure::arguments(
            "snapshot restore requires exactly one argument",
        ));
    };
    check(&flags.member)?;
    create_member(snapshot, &flags.member, flags.skip_hash_check, timeout)
}

/// Checks the flags before any work is done.
pub fn check(flags: &NewMember) -> Result {
    if (flags.bump_revision > 0) != flags.mark_compacted {
        return Err(Failure::arguments(
            "--mark-compacted required if --revision-bump > 0",
        ));
    }
    Plan::new(flags).map(drop)
}

/// Creates the data directory of a member from a snapshot.
pub fn create_member(snapshot: &Path, flags: &NewMember, skip_hash_check: bool, timeout: Duration) -> Result {
    let plan = Plan::new(flags)?;
    let fields = [
        ("path", &snapshot.display().to_string()[..]),
        ("wal-dir", &plan.wal_dir.display().to_string()),
        ("data-dir", &plan.data_dir.display().to_string()),
    ];
    log("info", "restoring snapshot", &fields);
    let database = open(snapshot, skip_hash_check, timeout)?;
    if flags.bump_revision > 0 {
        let (newest, _) = database.position().map_err(Failure::error)?;
        let bumped = newest.0.saturating_add_unsigned(flags.bump_revision).to_string();
        log(
            "info",
            "bumping latest revision",
            &[
                ("latest-revision", &newest.0.to_string()),
                ("bump-amount", &flags.bump_revision.to_string()),
                ("new-latest-revision", &bumped),
            ],
        );
        log("info", "marking revision compacted", &[("revision", &bumped)]);
    }
    plan.make_store(&database, flags)?;
    plan.make_log()?;
    log("info", "restored snapshot", &fields);
    Ok(())
}

/// Opens the snapshot after checking its hash and its pages.
fn open(path: &Path, skip_hash_check: bool, timeout: Duration) -> Result<BboltReader> {
    if !skip_hash_check {
        let failed = |error: &std::io::Error| {
            let reason = ctl::go::io_error(error);
            Failure::error(format!("open {}: {reason}", path.display()))
        };
        let mut file = File::open(path).map_err(|error| failed(&error))?;
        backup::verify_hash(&mut file).map_err(Failure::error)?;
    }
    let database = open_database(path, timeout)?;
    let wrong = database.check().map_err(Failure::error)?;
    if let Some(first) = wrong.first() {
        return Err(Failure::error(format!(
            "the snapshot is corrupt ({first}, and {} more errors). Restore from another one",
            wrong.len() - 1
        )));
    }
    Ok(database.with_progress(progress::bar("restoring")))
}

/// Converts an error to etcdutl's message, which does not begin with the kind of error.
fn to_failure(error: membership::Error) -> Failure {
    match error {
        membership::Error::BadInitialCluster(reason) => Failure::error(reason),
        error => Failure::error(error),
    }
}

/// Identity and directories of the new member.
struct Plan {
    data_dir: PathBuf,
    wal_dir: PathBuf,
    cluster: Cluster,
    own: MemberId,
}

impl Plan {
    fn new(flags: &NewMember) -> Result<Plan> {
        let urls = check_urls(&flags.initial_advertise_peer_urls).map_err(Failure::error)?;
        let initial = InitialCluster::parse(&flags.initial_cluster).map_err(to_failure)?;
        initial.verify(&flags.name, Some(&urls)).map_err(to_failure)?;
        let cluster = Cluster::bootstrap(&initial, &flags.initial_cluster_token).map_err(Failure::error)?;
        let own = cluster
            .member_by_name(&flags.name)
            .map(|member| member.id)
            .ok_or_else(|| Failure::error("this member is missing in --initial-cluster"))?;
        let default = || PathBuf::from(format!("{}.etcd", flags.name));
        let data_dir = flags.data_dir.clone().unwrap_or_else(default);
        if data_dir.exists() && !is_empty(&data_dir) {
            return Err(Failure::error(format!(
                "data-dir {:?} not empty or could not be read",
                data_dir.display().to_string()
            )));
        }
        let wal_dir = match &flags.wal_dir {
            Some(dir) if dir.exists() => {
                return Err(Failure::error(format!(
                    "wal-dir {:?} exists",
                    dir.display().to_string()
                )));
            }
            Some(dir) => dir.clone(),
            None => data_dir.join("member/wal"),
        };
        Ok(Plan {
            data_dir,
            wal_dir,
            cluster,
            own,
        })
    }

    fn members(&self) -> Vec<Member> {
        self.cluster.members().cloned().collect()
    }

    /// Returns the applied position: one entry for each member, as in the log of any new cluster.
    fn applied(&self) -> ConsistentIndex {
        let configuration = Configuration {
            voters: self.members().iter().map(|member| member.id.0).collect(),
            ..Configuration::default()
        };
        ConsistentIndex {
            index: LogIndex(self.members().len() as u64),
            term: Term(1),
            configuration: configuration.encode().into(),
        }
    }

    /// Creates the store under a temporary name and renames it when it is complete.
    fn make_store(&self, database: &BboltReader, flags: &NewMember) -> Result {
        let member = self.data_dir.join("member");
        let unfinished = member.join("store.unfinished");
        make_dir(&self.data_dir)?;
        data_dir::create_for_restore(&self.data_dir).map_err(Failure::io)?;
        let mut rows = Batch::new();
        let mut cluster = Cluster::new(self.cluster.id());
        for member in self.members() {
            let added = cluster
                .apply(&Change::Add(member), None)
                .map_err(Failure::error)?;
            for row in added {
                let family = match row.family {
                    RowFamily::Members => ColumnFamily::Members,
                    RowFamily::Meta => ColumnFamily::Meta,
                };
                rows.put(family, row.key, row.value.unwrap_or_default());
            }
        }
        self.applied().store(&mut rows, true);
        let backend = flags.storage_backend.open(&unfinished).map_err(Failure::error)?;
        let restored = database
            .restore(backend, flags.bump_revision, rows)
            .map_err(Failure::error)?;
        fs::rename(&unfinished, member.join("store"))
            .and_then(|()| sync_dir(&member))
            .and_then(|()| sync_dir(&self.data_dir))
            .map_err(|error| Failure::io(ctl::go::io_error(&error)))?;
        log(
            "info",
            "restored keys",
            &[
                ("revision", &restored.revision.0.to_string()),
                ("compact-revision", &restored.compacted.0.to_string()),
                ("keys", &restored.keys.to_string()),
            ],
        );
        for member in self.members() {
            log(
                "info",
                "added member",
                &[
                    ("cluster-id", &self.cluster.id().to_string()),
                    ("added-peer-id", &member.id.to_string()),
                    ("added-peer-peer-urls", &member.peer_urls.join(",")),
                ],
            );
        }
        Ok(())
    }

    /// Creates a Raft log that contains only the additions of all members.
    fn make_log(&self) -> Result {
        if let Some(parent) = self.wal_dir.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            make_dir(parent)?;
        }
        let metadata = Metadata {
            member: self.own.0,
            cluster: self.cluster.id().0,
        };
        let additions: Vec<(u64, Bytes)> = self
            .members()
            .into_iter()
            .map(|member| (member.id.0, Change::Add(member).encode()))
            .collect();
        let (entries, state) = bootstrap_entries(&additions);
        let state = HardState {
            vote: additions.first().map_or(0, |(id, _)| *id),
            ..state
        }
        .encode();
        let mut records: Vec<Record<'_>> = entries
            .iter()
            .map(|entry| Record::Entry {
                kind: entry.kind,
                index: entry.index,
                term: entry.term,
                data: &entry.data,
            })
            .collect();
        records.push(Record::State(&state));
        let applied = self.applied();
        let marker = SnapshotMarker {
            index: applied.index.0,
            term: applied.term.0,
            conf_state: applied.configuration,
        };
        let make = || -> wal::Result<()> {
            let mut wal = Wal::create(&self.wal_dir, &metadata.encode(), wal::Options::default())?;
            wal.append(&records)?;
            wal.sync()?;
            wal.save_snapshot_marker(marker)
        };
        make().map_err(Failure::error)
    }
}

/// Returns whether a directory has nothing but what a new file system has.
fn is_empty(dir: &Path) -> bool {
    let is_lost_and_found =
        |entry: std::io::Result<fs::DirEntry>| entry.is_ok_and(|entry| entry.file_name() == "lost+found");
    fs::read_dir(dir).is_ok_and(|mut entries| entries.all(is_lost_and_found))
}

/// Creates a directory that only its owner can read.
fn make_dir(path: &Path) -> Result {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| {
        let reason = ctl::go::io_error(&error);
        Failure::io(format!("mkdir {}: {reason}", path.display()))
    })
}

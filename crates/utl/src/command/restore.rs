//! `snapshot restore`

use crate::cli::{NewMember, Restore};
use crate::directory::open_database;
use crate::{Result, log, progress, source};
use backup::{BboltReader, Restored};
use ctl::Failure;
use membership::{Cluster, InitialCluster, check_urls};
use restore::Replay;
use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use support::fs::sync_dir;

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
fn create_member(snapshot: &Path, flags: &NewMember, skip_hash_check: bool, timeout: Duration) -> Result {
    let plan = Plan::new(flags)?;
    let fields = [
        ("path", &snapshot.display().to_string()[..]),
        ("wal-dir", &plan.wal_dir.display().to_string()),
        ("data-dir", &plan.data_dir.display().to_string()),
    ];
    log("info", "restoring snapshot", &fields);
    let database = open(snapshot, skip_hash_check, timeout)?;
    log_bump(
        database.position().map_err(Failure::error)?.0.0,
        flags.bump_revision,
    );
    plan.make_store(|path| {
        let backend = flags.storage_backend.open(path).map_err(Failure::error)?;
        let database = database.with_progress(progress::bar("restoring"));
        let restored = plan.member.fill_store(&database, backend, flags.bump_revision);
        restored.map_err(Failure::error)
    })?;
    plan.make_log()?;
    log("info", "restored snapshot", &fields);
    Ok(())
}

/// Creates the data directory of a member from a state of the continuous backup.
pub fn from_replay(replay: Replay, flags: &NewMember) -> Result {
    let plan = Plan::new(flags)?;
    let fields = [
        ("wal-dir", &plan.wal_dir.display().to_string()[..]),
        ("data-dir", &plan.data_dir.display().to_string()),
    ];
    log("info", "restoring snapshot", &fields);
    log_bump(replay.revision(), flags.bump_revision);
    let rows = plan.member.rows(&replay.members()).map_err(Failure::error)?;
    plan.make_store(|path| {
        replay
            .into_store(path, flags.bump_revision, rows)
            .map_err(source::failure)
    })?;
    plan.make_log()?;
    log("info", "restored snapshot", &fields);
    Ok(())
}

fn log_bump(newest: i64, bump: u64) {
    if bump > 0 {
        let bumped = newest.saturating_add_unsigned(bump).to_string();
        log(
            "info",
            "bumping latest revision",
            &[
                ("latest-revision", &newest.to_string()),
                ("bump-amount", &bump.to_string()),
                ("new-latest-revision", &bumped),
            ],
        );
        log("info", "marking revision compacted", &[("revision", &bumped)]);
    } else {
        let message = "clients that have seen a later revision will miss changes; restart them all, or use \
                       `quorateutl member restore`, which raises the revision";
        log("warn", message, &[("revision", &newest.to_string())]);
    }
    super::warn_of_old_passwords();
}

/// Opens the snapshot after checking its hash and its pages.
pub(crate) fn open(path: &Path, skip_hash_check: bool, timeout: Duration) -> Result<BboltReader> {
    if !skip_hash_check {
        let failed = |error: &std::io::Error| {
            let reason = ctl::go::io_error(error);
            Failure::error(format!("open {}: {reason}", path.display()))
        };
        let mut file = File::open(path).map_err(|error| failed(&error))?;
        backup::verify_hash_with_progress(&mut file, &progress::bar("verifying")).map_err(Failure::error)?;
    }
    let database = open_database(path, timeout)?;
    let wrong = database
        .check_with_progress(progress::bar("checking"))
        .map_err(Failure::error)?;
    if let Some(first) = wrong.first() {
        return Err(Failure::error(format!(
            "the snapshot is corrupt ({first}, and {} more errors). Restore from another one",
            wrong.len() - 1
        )));
    }
    Ok(database)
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
    member: data_dir::NewMember,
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
            member: data_dir::NewMember { cluster, own },
        })
    }

    /// Creates the store under a temporary name and renames it when it is complete.
    fn make_store(&self, create: impl FnOnce(&Path) -> Result<Restored>) -> Result {
        let member = self.data_dir.join("member");
        let unfinished = member.join("store.unfinished");
        make_dir(&self.data_dir)?;
        data_dir::create_for_restore(&self.data_dir).map_err(Failure::io)?;
        let restored = create(&unfinished)?;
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
        for member in self.member.cluster.members() {
            log(
                "info",
                "added member",
                &[
                    ("cluster-id", &self.member.cluster.id().to_string()),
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
        let created = self.member.create_log(&self.wal_dir, wal::Options::default());
        created.map_err(Failure::error)
    }
}

/// Returns whether a directory has nothing but what a new file system has, and data that was set aside.
fn is_empty(dir: &Path) -> bool {
    let is_ignored = |name: &str| name == "lost+found" || crate::member::aside_number(name).is_some();
    fs::read_dir(dir).is_ok_and(|mut entries| {
        entries.all(|entry| entry.is_ok_and(|entry| is_ignored(&entry.file_name().to_string_lossy())))
    })
}

/// Creates a directory that only its owner can read.
fn make_dir(path: &Path) -> Result {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| {
        let reason = ctl::go::io_error(&error);
        Failure::io(format!("mkdir {}: {reason}", path.display()))
    })
}

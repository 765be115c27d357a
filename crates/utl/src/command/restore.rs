//! `snapshot restore`

mod target;

use crate::cli::{NewMember, Restore};
use crate::directory::open_database;
use crate::{Result, log, progress, source};
use backup::restore::Replay;
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use snapshot::{BboltReader, Progress, Restored};
use startup::data_dir::NextRevision;
use state_machine::membership::{Cluster, InitialCluster, check_urls};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Duration;
use target::Target;

pub(crate) fn run(flags: &Restore, timeout: Duration, next: NextRevision) -> Result<Summary> {
    let [snapshot] = &flags.args[..] else {
        return Err(Failure::arguments(
            "snapshot restore requires exactly one argument",
        ));
    };
    check(&flags.member)?;
    create_member(snapshot, &flags.member, flags.skip_hash_check, timeout, next)
}

/// Checks the flags before any work is done.
pub(crate) fn check(flags: &NewMember) -> Result {
    if (flags.bump_revision > 0) != flags.mark_compacted {
        return Err(Failure::arguments(
            "--mark-compacted required if --revision-bump > 0",
        ));
    }
    Plan::new(flags).map(drop)
}

/// Creates the data directory of a member from a snapshot.
fn create_member(
    snapshot: &Path,
    flags: &NewMember,
    skip_hash_check: bool,
    timeout: Duration,
    next: NextRevision,
) -> Result<Summary> {
    let plan = Plan::new(flags)?;
    let fields = [
        ("path", &snapshot.display().to_string()[..]),
        ("wal-dir", &plan.target.wal_dir.display().to_string()),
        ("data-dir", &plan.target.data_dir.display().to_string()),
    ];
    log("info", "restoring snapshot", &fields);
    let hash = HashCheck::start(snapshot, skip_hash_check, &Failure::error)?;
    let checked = open_checked(snapshot, timeout, BboltReader::check_before_restore).and_then(|database| {
        let (newest, _) = database.position().map_err(Failure::error)?;
        log_bump(newest.0, flags.bump_revision, next);
        warn_of_old_passwords();
        Ok(database)
    });
    let database = match checked {
        Ok(database) => database,
        Err(error) => return hash.finish(Err(error)),
    };
    let summary = plan.create(|path| {
        let fill = || {
            let backend = flags
                .storage_backend
                .create_for_restore(path)
                .map_err(Failure::error)?;
            let database = database.with_progress(progress::bar("restoring"));
            let restored = plan
                .member
                .fill_store(&database, backend, flags.bump_revision, next);
            restored.map_err(Failure::error)
        };
        hash.finish(fill())
    })?;
    log("info", "restored snapshot", &fields);
    Ok(summary)
}

/// Creates the data directory of a member from a state of the continuous backup.
pub(crate) fn from_replay(replay: Replay, flags: &NewMember, next: NextRevision) -> Result<Summary> {
    let plan = Plan::new(flags)?;
    let fields = [
        ("wal-dir", &plan.target.wal_dir.display().to_string()[..]),
        ("data-dir", &plan.target.data_dir.display().to_string()),
    ];
    log("info", "restoring snapshot", &fields);
    log_bump(replay.revision(), flags.bump_revision, next);
    let rows = plan
        .member
        .rows(&replay.members(), next)
        .map_err(Failure::error)?;
    let summary = plan.create(|path| {
        replay
            .into_store(path, flags.bump_revision, rows)
            .map_err(source::failure)
    })?;
    log("info", "restored snapshot", &fields);
    Ok(summary)
}

fn log_bump(newest: i64, bump: u64, next: NextRevision) {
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
    }
    match next {
        NextRevision::ByLeader => log(
            "info",
            "the cluster will raise its revision before it serves clients",
            &[],
        ),
        NextRevision::Settled => log(
            "warn",
            "keeping the revision, as --unsafe-allow asks; clients that have seen later writes miss changes",
            &[],
        ),
    }
}

pub(crate) fn warn_of_old_passwords() {
    let message =
        "this restore also brings back old users, passwords and permissions; repeat any later change to them";
    log("warn", message, &[]);
}

/// Opens the snapshot after checking its hash and its pages. `explain` converts the errors of the hash.
pub(crate) fn open(
    path: &Path,
    skip_hash_check: bool,
    timeout: Duration,
    explain: Explain<'_>,
) -> Result<BboltReader> {
    HashCheck::start(path, skip_hash_check, explain)?.finish(open_checked(
        path,
        timeout,
        BboltReader::check_with_progress,
    ))
}

type Explain<'a> = &'a dyn Fn(snapshot::Error) -> Failure;

/// Verifies the hash of a snapshot on another thread, because that can take as long as the restore.
struct HashCheck<'a>(Option<JoinHandle<snapshot::Result<()>>>, Explain<'a>);

impl<'a> HashCheck<'a> {
    fn start(path: &Path, is_skipped: bool, explain: Explain<'a>) -> Result<HashCheck<'a>> {
        if is_skipped {
            return Ok(HashCheck(None, explain));
        }
        let mut file = File::open(path).map_err(|error| {
            let reason = ctl::go::io_error(&error);
            Failure::error(format!("open {}: {reason}", path.display()))
        })?;
        snapshot::hashed_bytes(&file).map_err(explain)?;
        let thread = std::thread::Builder::new().spawn(move || snapshot::verify_hash(&mut file, &|_, _| {}));
        let thread = thread.map_err(|error| Failure::error(format!("cannot start a thread: {error}")))?;
        Ok(HashCheck(Some(thread), explain))
    }

    /// Returns the result of other work on the snapshot, if the hash is right. A wrong hash explains any other error.
    fn finish<T>(self, result: Result<T>) -> Result<T> {
        if let Some(thread) = self.0 {
            let _verifying = progress::bar("verifying");
            let verified = thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            verified.map_err(self.1)?;
        }
        result
    }
}

fn open_checked(
    path: &Path,
    timeout: Duration,
    check: fn(&BboltReader, Progress) -> snapshot::Result<Vec<String>>,
) -> Result<BboltReader> {
    let database = open_database(path, timeout)?;
    let wrong = check(&database, progress::bar("checking")).map_err(Failure::error)?;
    if let Some(first) = wrong.first() {
        return Err(Failure::error(format!(
            "the snapshot is corrupt ({first}, and {} more errors). Restore from another one",
            wrong.len() - 1
        )));
    }
    Ok(database)
}

/// Converts an error to etcdutl's message, which does not begin with the kind of error.
fn to_failure(error: state_machine::membership::Error) -> Failure {
    match error {
        state_machine::membership::Error::BadInitialCluster(reason) => Failure::error(reason),
        error => Failure::error(error),
    }
}

/// Identity and directories of the new member.
struct Plan {
    target: Target,
    member: startup::data_dir::NewMember,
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
        Ok(Plan {
            target: Target::new(data_dir, flags.wal_dir.clone())?,
            member: startup::data_dir::NewMember { cluster, own },
        })
    }

    /// Creates the store with `fill`, and a Raft log that contains only the additions of all members.
    fn create(&self, fill: impl FnOnce(&Path) -> Result<Restored>) -> Result<Summary> {
        let restored = self.target.create(fill, |dir| {
            let created = self.member.create_log(dir, wal::Options::default());
            created.map_err(Failure::error)
        })?;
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
        Ok(Summary::data(json!({
            "dataDir": self.target.data_dir.to_string_lossy(),
            "walDir": self.target.wal_dir.to_string_lossy(),
            "clusterId": self.member.cluster.id().to_string(),
            "memberId": self.member.own.to_string(),
            "revision": restored.revision.0,
            "compactRevision": restored.compacted.0,
            "keys": restored.keys,
        })))
    }
}

//! Finds the highest revision that clients may have seen. A recovery must work with damaged data and without the backup, so
//! an unreadable source is only a warning.

use super::machine::{Machine, at};
use super::plan::{self, Plan};
use super::stopped::{Stopped, has_data, read_log};
use super::swap::Dirs;
use super::voters::Recorded;
use crate::backup_cli::Source;
use crate::{Result, log, progress, source};
use ctl::Failure;
use model::ClusterId;
use state_machine::membership::next_revision;
use std::path::PathBuf;
use std::time::Duration;
use support::member_dir;

/// What this machine knows about the cluster before the recovery.
#[derive(Default)]
pub(super) struct Evidence {
    /// The highest revision that a cluster has reached.
    pub(crate) reached: i64,
    /// The plan of the present data, if that comes from a restore and has never been in a cluster with a leader.
    pub(crate) unused: Option<Plan>,
    /// The members in the most recent readable data.
    pub(crate) members: Option<Recorded>,
    /// The cluster of that data, and its auth revision.
    pub(crate) auth_revision: Option<(ClusterId, u64)>,
    /// Whether that data has had a quorum with the present `initial-cluster`.
    pub(crate) has_run_with_setting: bool,
}

/// Returns the path of the file with the plan that has created the data.
pub(super) fn plan_file(dirs: &Dirs) -> PathBuf {
    dirs.member().join(member_dir::RESTORE_PLAN)
}

fn read_plan(dirs: &Dirs) -> Option<Plan> {
    std::fs::read_to_string(plan_file(dirs)).ok()?.parse().ok()
}

/// Reads the member's present and previous data, which the caller has locked, and lists the backup.
pub(super) fn collect(machine: &Machine, backup: Option<&str>) -> Evidence {
    log("info", "looking for the highest revision so far", &[]);
    let _progress = progress::bar("reading");
    let dirs = &machine.dirs;
    // The initial members are added in term 1, before the first election.
    let is_unused = |log: wal::Recovered| log.marker.term == 1 && log.entries.is_empty();
    let mut evidence = Evidence {
        unused: read_plan(dirs).filter(|_| read_log(dirs).is_ok_and(is_unused)),
        ..Evidence::default()
    };
    let warn = |place: &str, failure: Failure| {
        let message = "cannot read all revisions here; relying on the other data and on the clock";
        log(
            "warn",
            message,
            &[("place", place), ("error", &failure.message.unwrap_or_default())],
        );
    };
    let present = evidence.unused.is_none().then(|| dirs.clone());
    for data in present
        .into_iter()
        .chain(dirs.previous().unwrap_or_default())
        .filter(has_data)
    {
        if let Err(failure) = evidence.read(&data, machine) {
            warn(&data.to_string(), failure);
        }
    }
    if let Some(backup) = backup {
        match highest_in(backup, machine.timeout) {
            Ok(revision) => evidence.note(revision),
            Err(failure) => warn(backup, failure),
        }
    }
    evidence
}

impl Evidence {
    /// Returns the revision that a new plan must exceed. Other machines may have served with the unused one.
    fn highest(&self) -> i64 {
        self.reached.max(self.unused.map_or(0, |plan| plan.revision))
    }

    fn note(&mut self, revision: i64) {
        self.reached = self.reached.max(revision);
    }

    fn read(&mut self, dirs: &Dirs, machine: &Machine) -> Result {
        self.note(read_plan(dirs).map_or(0, |plan| plan.revision));
        if let Some(path) = snapshot::etcd_database(&dirs.data).map_err(at(&dirs.data))? {
            // An import would take long, and no entry of etcd adds more than one revision.
            let position = snapshot::BboltReader::open(&path).and_then(|database| database.position());
            let (revision, _) = position.map_err(Failure::error)?;
            self.note(revision.0);
            self.note(revision.0.saturating_add(read_log(dirs)?.entries.len() as i64));
            return Ok(());
        }
        let mut stopped = Stopped::open(dirs, &machine.dirs.staged().data, machine.engines)?;
        self.note(stopped.state.revision().0);
        let log = read_log(dirs)?;
        stopped.catch_up(&log)?;
        self.note(stopped.state.revision().0);
        if self.members.is_none() {
            self.members = Some(Recorded::of(stopped.state.cluster()));
            let auth_revision = stopped.state.applied_state().auth().revision();
            let metadata = wal::Metadata::decode(&log.metadata);
            self.auth_revision = metadata.map(|metadata| (ClusterId(metadata.cluster), auth_revision));
            let setting = machine.config.initial_cluster.as_deref();
            self.has_run_with_setting =
                setting.is_some_and(|text| startup::has_had_quorum_with(&dirs.data, text));
        }
        Ok(())
    }
}

/// Returns the highest revision of all timelines. Gives up after `timeout`, unless that is zero.
fn highest_in(destination: &str, timeout: Duration) -> Result<i64> {
    let backup = Source {
        from: destination.to_owned(),
        encryption_key_files: Vec::new(),
        config_file: None,
        timeline: None,
    };
    let list = move || {
        let catalog = source::open(&backup)?.catalog().map_err(Failure::error)?;
        let ends = catalog
            .timelines
            .values()
            .filter_map(|objects| objects.listed_end());
        Ok(ends.map(|end| end.revision).max().unwrap_or(0))
    };
    let (sender, result) = std::sync::mpsc::channel();
    std::thread::spawn(move || drop(sender.send(list())));
    let result = result.recv_timeout(if timeout.is_zero() { Duration::MAX } else { timeout });
    result.unwrap_or_else(|_| Err(Failure::error("no response within --timeout")))
}

/// Returns a revision above the evidence and the `restored` one, by the clock of this machine.
pub(super) fn choose_now(evidence: &Evidence, restored: i64, min_revision: Option<i64>) -> i64 {
    let highest = evidence.highest().max(restored);
    let now_ms = source::now_ms();
    if !next_revision::PLAUSIBLE_MS.contains(&now_ms) {
        log(
            "warn",
            "the clock of this machine is wrong; choosing the revision without it",
            &[],
        );
    }
    if highest >= plan::REVISION_LIMIT {
        log(
            "warn",
            "the revision is already close to 2^53 or above it, where JSON clients round numbers",
            &[],
        );
    }
    next_revision::after_restore(highest, now_ms).max(min_revision.unwrap_or(0))
}

//! Begins a repair after a failure, and completes it with the store of another member.
//!
//! A member first waits until the others can commit without it, and transfers leadership if it has it. Its own files stay
//! untouched until the downloaded store has been verified. The corrupt files are then renamed to `damaged.*`, and those of
//! earlier repairs are deleted. After a crash, the repair resumes at the next start. A store needs one healthy member to
//! repair it, whereas the log needs the others to have a quorum.

use super::directory;
use crate::data_dir::{Identity, StoreOpener};
use crate::divergence::History;
use crate::files::blocking::blocking;
use crate::founding::{self, Record};
use crate::repair::{self, Damage, MemberFiles, Part, Repair, ShortLog};
use crate::{Activity, Answer, Cause, Environment, Error, Fault, Fetched, Network, Settings, StartBug};
use futures::future::join_all;
use model::{ClusterId, MemberEvent, MemberId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use support::Backoff;
use support::seeded_bugs::seeded_bug;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

/// Bounds of the pause after all other members have failed to supply a store.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Begins a repair if a member has failed because of damage, and a repair is possible. Returns whether it did. `known`
/// is the damage that the node has found, `cause` that of the error, and `now` the time in seconds since 1970.
pub fn begin_repair(
    settings: &Settings,
    open_store: &StoreOpener,
    (known, cause): (Option<Damage>, Option<Cause>),
    now: u64,
) -> Result<bool, Error> {
    // Only a sign of damage justifies reading all files.
    let is_suspect = known.is_some() || matches!(cause, Some(Cause::Damage | Cause::Mismatch));
    if !may_repair(settings) || !is_suspect || !is_quorates(settings) {
        return Ok(false);
    }
    let layout = settings.layout();
    let founding = founding::file::load(&settings.data_dir).ok().flatten();
    let Some(store) = layout.current_store()? else {
        return Ok(false);
    };
    // The log is the better source, but it may be the damaged part.
    let logged = directory::read_log(&layout.wal)
        .ok()
        .flatten()
        .map(|log| log.identity);
    let logged = logged.map(|Identity { member, cluster }| (member.0, cluster.0));
    let recorded = founding.as_ref().map(|record| (record.member, record.cluster));
    let identity = logged
        .or(recorded)
        .filter(|own| recorded.is_none_or(|recorded| recorded == *own));
    let Some(identity) = identity else {
        return Ok(false);
    };
    let is_alone = known_sources(settings, founding.as_ref()).is_empty();
    if is_alone && cause != Some(Cause::Mismatch) {
        return Ok(false);
    }
    let files = MemberFiles::new(
        &settings.data_dir,
        Arc::new(lock_log(settings)?),
        open_store.clone(),
    );
    if is_alone && ShortLog::find(&files)?.is_none() {
        return Ok(false);
    }
    let damage = match known {
        Some(damage) => damage,
        None => {
            let Some(damage) = repair::diagnose(&files, &store)? else {
                return Ok(false);
            };
            error!(
                part = damage.part.name(),
                reason = damage.reason,
                "found corrupt files; check the disk"
            );
            damage
        }
    };
    Repair::begin(files, identity, damage, now)?;
    Ok(true)
}

/// `--force-new-cluster` asks for this member's own data, unless the flag was only left behind and the cluster has grown.
#[seeded_bug(StartBug::OldForceFlagPreventsRepair, has_grown() != Some(true) => true)]
fn may_repair(settings: &Settings) -> bool {
    let has_grown = || {
        let history = History::load(&settings.layout()).ok()??;
        let record = founding::file::load(&settings.data_dir).ok()??;
        Some(history.has_old_force_flag(settings) && record.voters.len() > 1)
    };
    let is_forced = settings.force_new_cluster && has_grown() != Some(true);
    settings.auto_repair && !is_forced
}

/// Returns whether the data directory has no database of etcd, which could be newer than the store.
fn is_quorates(settings: &Settings) -> bool {
    match std::fs::File::open(settings.layout().database()) {
        Ok(file) => snapshot::is_placeholder(&file).unwrap_or(false),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

fn lock_log(settings: &Settings) -> Result<wal::Disk, Error> {
    wal::Disk::open(&settings.layout().wal).map_err(|error| {
        let message = format!("cannot open the raft log; check --wal-dir and its mount: {error}");
        Error::Fault(Fault::of(&error, message))
    })
}

/// Returns the peer URLs of the other members, as far as they are known without the store.
fn known_sources(settings: &Settings, founding: Option<&Record>) -> BTreeSet<String> {
    if let Some(record) = founding.filter(|record| !record.voters.is_empty()) {
        let others = record.voters.iter().filter(|(id, _)| **id != record.member);
        return others.flat_map(|(_, urls)| urls.clone()).collect();
    }
    let members = settings.listed().into_iter().flat_map(|listed| listed.members);
    members
        .filter(|(name, _)| *name != settings.name)
        .flat_map(|(_, urls)| urls)
        .collect()
}

/// Completes the repair that has begun, after `delay`. Waits until a member supplies a store.
pub(crate) async fn complete(
    settings: &Settings,
    environment: &mut dyn Environment,
    network: &dyn Network,
    delay: Duration,
) -> Result<(), Error> {
    let completed = try_complete(settings, environment, network, delay).await;
    completed.map_err(|error| match error {
        Error::Failed(_) | Error::Fault(_) => Error::Fault(Fault {
            cause: error.fault_cause(),
            message: format!("the repair failed; the next start continues it: {error}"),
        }),
        error => error,
    })
}

async fn try_complete(
    settings: &Settings,
    environment: &mut dyn Environment,
    network: &dyn Network,
    delay: Duration,
) -> Result<(), Error> {
    let mut files = environment.repair_site(&settings.data_dir, lock_log(settings)?);
    files.disk = environment.disk();
    let Some(mut repair) = Repair::resume(files.clone())? else {
        return Ok(());
    };
    if !(may_repair(settings) && is_quorates(settings)) && repair.cancel()? {
        warn!(
            "cancelled the repair: --auto-repair=false or --force-new-cluster is set, or etcd has run here since"
        );
        return Ok(());
    }
    let Damage { part, reason } = repair.record().damage.clone();
    warn!(
        part = part.name(),
        reason, "repairing this member with the data of another one"
    );
    environment.record(MemberEvent::Repairing { part: part.name() });
    environment.report(Activity::Repairing);
    sleep(delay).await;
    let founding = founding::file::load(&settings.data_dir);
    let founding = founding
        .map_err(|error| Error::Failed(format!("cannot read the record of the bootstrap: {error}")))?;
    let mut sources = known_sources(settings, founding.as_ref());
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    let mut short_log = match (part, repair.record().number) {
        (Part::Log, 0) => blocking(|| ShortLog::find(&files))?,
        _ => None,
    };
    // Each source without a leader would let the request time out.
    if short_log.is_some() && !has_leader(network, &sources).await {
        sources.clear();
    }
    while let Some(reasons) = fetch(&mut repair, environment, &sources, founding.as_ref()).await? {
        // Once the repair has a number, it may have set the store aside.
        if let Some(log) = short_log.take().filter(|_| repair.record().number == 0) {
            return Ok(blocking(|| {
                repair.cancel().and_then(|_| log.continue_from_store())
            })?);
        }
        error!(
            reasons,
            "no member has supplied a store for the repair; will retry. The files are unchanged. If no member has intact \
             data, restore the cluster from a backup, or start with --auto-repair=false to read what is left. If the others \
             run etcd, replace this member (see docs/operate/members.md#replace-one-member)"
        );
        sources.extend(further_sources(repair.record(), network, &sources).await);
        sleep(backoff.pause()).await;
    }
    let record = repair.record();
    let kept = settings.layout().member.join(record.prefix() + "*");
    info!(part = record.damage.part.name(), kept = %kept.display(), "repaired this member");
    environment.record(MemberEvent::Repaired {
        part: record.damage.part.name(),
        kept: kept.display().to_string(),
    });
    Ok(())
}

/// Asks each source for a store, and installs the first that fits. Returns their reasons if the repair is not complete.
async fn fetch(
    repair: &mut Repair,
    environment: &mut dyn Environment,
    sources: &BTreeSet<String>,
    founding: Option<&Record>,
) -> Result<Option<String>, Error> {
    let (record, mut reasons) = (repair.record(), Vec::new());
    let own = (
        ClusterId(record.cluster),
        MemberId(record.member),
        founding.map(|record| record.stage),
    );
    for url in sources {
        let Some(request) = blocking(|| repair.advance())? else {
            return Ok(None);
        };
        match environment.fetch_store(url, own, &request).await {
            Fetched::Bytes(bytes) => match blocking(|| repair.accept()) {
                Ok(()) => info!(from = url, bytes, "fetched and verified a store for the repair"),
                Err(repair::Error::Unusable(reason)) => reasons.push(format!("{url}: {reason}")),
                Err(error) => return Err(error.into()),
            },
            Fetched::Removed => return Err(Error::Removed),
            Fetched::Failed(reason) => reasons.push(format!("{url}: {reason}")),
        }
    }
    Ok(blocking(|| repair.advance())?.map(|_| reasons.join("; ")))
}

/// Returns whether one of the sources runs, and does not report that it has no leader.
async fn has_leader(network: &dyn Network, sources: &BTreeSet<String>) -> bool {
    let probes = sources
        .iter()
        .map(|url| timeout(PROBE_TIMEOUT, network.probe(url, None)));
    join_all(probes).await.iter().any(|answer| {
        matches!(answer, Ok(Answer::Running(other)) if other.details.as_ref().is_none_or(|details| details.has_leader))
    })
}

/// Returns the URLs of learners, and of members that have joined since this one stopped.
async fn further_sources(
    own: &repair::Record,
    network: &dyn Network,
    sources: &BTreeSet<String>,
) -> Vec<String> {
    let answers = join_all(
        sources
            .iter()
            .map(|url| timeout(PROBE_TIMEOUT, network.probe(url, None))),
    )
    .await;
    let lists = answers.into_iter().filter_map(|answer| match answer {
        Ok(Answer::Running(other)) if other.record().cluster == own.cluster => Some(other.members),
        _ => None,
    });
    let others = lists.flatten().filter(|member| member.id.0 != own.member);
    others.flat_map(|member| member.peer_urls).collect()
}

//! Connects the crate `repair` with the settings, the data directory and the other members.

use crate::listeners::Listeners;
use crate::notify::ServiceManager;
use anyhow::Context;
use config::Config;
use membership::InitialCluster;
use model::{ClusterId, MemberId};
use node::StoreOpener;
use peer::{Connector, FetchError, StoreRequest, fetch_store, members_of};
use prometheus::{IntCounter, IntGauge, Registry};
use repair::{Damage, Record, Repair, Request, Site};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::block_in_place;
use tracing::{error, info, warn};

/// Bounds of the pause after all other members have failed to supply a store.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The error of a member that has stopped because of damage.
#[derive(Debug)]
pub struct Corrupt(pub Damage);

impl fmt::Display for Corrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Damage { part, reason } = &self.0;
        write!(
            f,
            "the {} is corrupt: {reason}. The files are unchanged. Check the disk, and rebuild this member from the \
             others, or restore the cluster from a backup",
            part.name()
        )
    }
}

impl std::error::Error for Corrupt {}

/// End of a repair.
pub enum Outcome {
    /// The member may start.
    Start,
    /// The member was removed from the cluster meanwhile.
    Removed,
}

/// Returns whether the settings allow a repair. With `--force-new-cluster`, the operator has chosen this member's data.
pub fn is_enabled(config: &Config) -> bool {
    config.auto_repair && !config.force_new_cluster
}

/// Begins a repair if damage has caused `error` and there are other members. Returns whether it did.
pub fn begin(config: &Config, open_store: &StoreOpener, error: &anyhow::Error) -> anyhow::Result<bool> {
    let known = error.downcast_ref::<Corrupt>().map(|corrupt| corrupt.0.clone());
    if !is_enabled(config) || (known.is_none() && !suggests_damage(error)) || !is_quorates(config) {
        return Ok(false);
    }
    let founding = founding::file::load(&config.data_dir).ok().flatten();
    let Some(store) = data_dir::current_store(&config.data_dir)? else {
        return Ok(false);
    };
    // The log is the better source, but it may be the damaged part.
    let logged = crate::identity::stored(&config.log_dir()).ok().flatten();
    let logged = logged.map(|stored| (stored.member.0, stored.cluster.0));
    let recorded = founding.as_ref().map(|record| (record.member, record.cluster));
    let Some(identity) = logged
        .or(recorded)
        .filter(|own| recorded.is_none_or(|it| it == *own))
    else {
        return Ok(false);
    };
    if known_sources(config, founding.as_ref()).is_empty() {
        return Ok(false);
    }
    let site = site(config, open_store)?;
    let damage = match known {
        Some(damage) => damage,
        None => match repair::diagnose(&site, &store)? {
            Some(damage) => {
                error!(
                    part = damage.part.name(),
                    reason = damage.reason,
                    "found corrupt files; check the disk"
                );
                damage
            }
            None => return Ok(false),
        },
    };
    let now = node::Environment::time_of_day(&node::SystemEnvironment).as_secs();
    Repair::begin(site, identity, damage, now)?;
    Ok(true)
}

/// Returns whether an error justifies reading all files. The layers in between keep only the texts of errors.
fn suggests_damage(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    // fjall reports only the last word after a failed compaction.
    let signs = ["is corrupt", "log and store do not match", "Poisoned"];
    signs.iter().any(|sign| text.contains(sign))
}

/// Returns whether the data directory has no database of etcd, which could be newer than the store.
fn is_quorates(config: &Config) -> bool {
    match std::fs::File::open(config.data_dir.join("member/snap/db")) {
        Ok(file) => backup::is_placeholder(&file).unwrap_or(false),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

fn site(config: &Config, open_store: &StoreOpener) -> anyhow::Result<Site> {
    let log = wal::Disk::open(&config.log_dir())
        .context("cannot open the raft log; check --wal-dir and its mount")?;
    Ok(Site::new(&config.data_dir, Arc::new(log), open_store.clone()))
}

/// Returns the peer URLs of the other members, as far as they are known without the store.
fn known_sources(config: &Config, founding: Option<&founding::Record>) -> BTreeSet<String> {
    if let Some(record) = founding.filter(|record| !record.voters.is_empty()) {
        let others = record.voters.iter().filter(|(id, _)| **id != record.member);
        return others.flat_map(|(_, urls)| urls.clone()).collect();
    }
    let members = InitialCluster::parse(&config.initial_cluster)
        .into_iter()
        .flat_map(|initial| initial.members);
    members
        .filter(|(name, _)| *name != config.name)
        .flat_map(|(_, urls)| urls)
        .collect()
}

/// Completes the repair of the data directory after `delay`, if one has begun. Waits until a member supplies a store.
pub async fn complete(
    config: &Config,
    open_store: &StoreOpener,
    service: &ServiceManager,
    delay: Duration,
) -> anyhow::Result<Outcome> {
    if !Record::load(&config.data_dir)?.is_some_and(|record| record.is_pending()) {
        return Ok(Outcome::Start);
    }
    let Some(mut repair) = Repair::resume(site(config, open_store)?)? else {
        return Ok(Outcome::Start);
    };
    if !(is_enabled(config) && is_quorates(config)) && repair.cancel()? {
        warn!(
            "cancelled the repair: --auto-repair=false or --force-new-cluster is set, or etcd has run here since"
        );
        return Ok(Outcome::Start);
    }
    let Damage { part, reason } = repair.record().damage.clone();
    warn!(
        part = part.name(),
        reason, "repairing this member with the data of another one"
    );
    service.status("repairing corrupt files");
    let _notifications = service.keep_alive();
    tokio::time::sleep(delay).await;
    // The ports stay closed, so that clients and members turn elsewhere at once.
    let connector = Listeners::open(config)?.connector;
    let founding = founding::file::load(&config.data_dir).context("cannot read the founding")?;
    let mut fetcher = Fetcher {
        connector: &*connector,
        founding: founding.as_ref().map(|record| record.stage),
        sources: known_sources(config, founding.as_ref()),
    };
    let mut pause = PAUSE_MIN;
    while block_in_place(|| repair.advance())?.is_some() {
        match fetcher.ask_all(&mut repair).await? {
            Round::Accepted => {}
            Round::Removed => return Ok(Outcome::Removed),
            Round::Failed(reasons) => {
                error!(
                    reasons,
                    "no member has supplied a store for the repair; will retry. The files are unchanged. If no member \
                     has intact data, restore the cluster from a backup, or start with --auto-repair=false to read \
                     what is left. If the others run etcd or an older version, replace this member"
                );
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
        }
    }
    let record = repair.record();
    let kept = config.data_dir.join("member").join(record.prefix() + "*");
    info!(part = record.damage.part.name(), kept = %kept.display(), "repaired this member");
    Ok(Outcome::Start)
}

/// Asks the other members for a store.
struct Fetcher<'a> {
    connector: &'a dyn Connector,
    founding: Option<founding::Stage>,
    sources: BTreeSet<String>,
}

enum Round {
    Accepted,
    Removed,
    Failed(String),
}

impl Fetcher<'_> {
    async fn ask_all(&mut self, repair: &mut Repair) -> anyhow::Result<Round> {
        let (member, cluster) = (
            MemberId(repair.record().member),
            ClusterId(repair.record().cluster),
        );
        let mut reasons = Vec::new();
        for url in self.sources.clone() {
            let Some(Request {
                index_min,
                needs_new_entry,
                dir,
                ..
            }) = block_in_place(|| repair.advance())?
            else {
                return Ok(Round::Accepted);
            };
            let request = StoreRequest {
                member,
                index_min,
                needs_new_entry,
            };
            let reason =
                match fetch_store(self.connector, &url, (cluster, self.founding), request, &dir).await {
                    Ok(bytes) => match block_in_place(|| repair.accept()) {
                        Ok(()) => {
                            info!(from = url, bytes, "fetched and verified a store for the repair");
                            return Ok(Round::Accepted);
                        }
                        Err(repair::Error::Unusable(reason)) => reason,
                        Err(error) => return Err(error.into()),
                    },
                    Err(FetchError::Removed) => return Ok(Round::Removed),
                    Err(error) => error.to_string(),
                };
            reasons.push(format!("{url}: {reason}"));
        }
        self.learn_members(member, cluster).await;
        Ok(Round::Failed(reasons.join("; ")))
    }

    /// Adds learners, and members that have joined since this one stopped.
    async fn learn_members(&mut self, own: MemberId, cluster: ClusterId) {
        let asked = self.sources.iter().map(|url| members_of(self.connector, url));
        let lists = futures::future::join_all(asked).await.into_iter().flatten();
        let members = lists
            .filter(|list| list.cluster == cluster)
            .flat_map(|list| list.members);
        self.sources.extend(
            members
                .filter(|member| member.id != own.0)
                .flat_map(|member| member.peer_urls),
        );
    }
}

/// Adds the metrics about earlier repairs. They come from the data directory, so they outlast restarts.
pub fn register_metrics(config: &Config, registry: &Registry) -> anyhow::Result<()> {
    let repairs = IntCounter::new(
        "quorate_repairs_total",
        "Completed repairs of this data directory.",
    )?;
    let help = "Time at which the last repair of this data directory began; 0 if there was none.";
    let last = IntGauge::new("quorate_repair_last_timestamp_seconds", help)?;
    if let Some(record) = Record::load(&config.data_dir)? {
        repairs.inc_by(record.completed);
        last.set(record.began as i64);
    }
    registry.register(Box::new(repairs))?;
    Ok(registry.register(Box::new(last))?)
}

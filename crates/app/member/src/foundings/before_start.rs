//! The founding of a member whose store is not open yet.

use anyhow::{Context, anyhow};
use config::Config;
use founding::{FoundingId, Record, Start, Status, file, is_outvoted};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use membership::InitialCluster;
use model::{ClusterId, MemberId};
use peer::{Connector, founding_of};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for the status of a member. The running member repeats each check.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the record of a member with a log, or fails if most voters belong to another founding. Writes nothing.
pub async fn check_stored(
    config: &Config,
    (member, cluster): (MemberId, ClusterId),
    has_history: bool,
    connector: &dyn Connector,
) -> anyhow::Result<Record> {
    let ids = (cluster.0, member.0);
    if config.force_new_cluster {
        return Ok(Record::at_start(
            None,
            ids,
            Start::Force(FoundingId(rand::random())),
            rand::random(),
        ));
    }
    let stored = file::load(&config.data_dir).with_context(|| {
        format!(
            "cannot read {}; remove this member from the cluster and add it again with an empty data directory, or \
             continue from its data with --force-new-cluster",
            file::path(&config.data_dir).display()
        )
    })?;
    let own = Status::of_record(Record::at_start(
        stored,
        ids,
        Start::Restart { has_history },
        rand::random(),
    ));
    if !has_history {
        // The comparison needs the revision of the store.
        return Ok(own.record);
    }
    let mut voters: Vec<(bool, Vec<String>)> = Vec::new();
    voters.extend(
        own.record
            .voters
            .iter()
            .map(|(id, urls)| (*id == member.0, urls.clone())),
    );
    if voters.is_empty()
        && let Ok(initial) = InitialCluster::parse(&config.initial_cluster)
    {
        voters.extend(
            initial
                .members
                .into_iter()
                .map(|(name, urls)| (name == config.name, urls)),
        );
    }
    let others = voters
        .iter()
        .filter(|(is_own, _)| !is_own)
        .filter_map(|(_, urls)| urls.first());
    let own_status = &own;
    let mut asked: FuturesUnordered<_> = others
        .map(|url| async move {
            let status = timeout(TIMEOUT, founding_of(connector, url, None))
                .await
                .ok()?
                .ok()??;
            own_status.is_refused_by(&status).then(|| url.clone())
        })
        .collect();
    let mut refusing = Vec::new();
    // Ends as soon as the result is certain, so that one host that is down does not delay the start.
    while is_outvoted(refusing.len() + asked.len(), voters.len()) {
        match asked.next().await {
            Some(url) => refusing.extend(url),
            None => return Err(refusal(&config.data_dir, &own.record, refusing)),
        }
    }
    Ok(own.record.clone())
}

/// Rejects a data directory without its log. A start as a new member would replace the record that the log belongs to.
pub fn check_log_is_not_missing(config: &Config) -> anyhow::Result<()> {
    let has_history = matches!(file::load(&config.data_dir), Ok(Some(record)) if record.has_history);
    anyhow::ensure!(
        !has_history || !config.data_dir.join("member/store").exists(),
        "{} has a store, but {} has no raft log; mount the log's disk, or empty the data directory and \
         rebuild this member from the others or from a backup",
        config.data_dir.display(),
        config.log_dir().display()
    );
    Ok(())
}

/// Returns the record of the founding that most of the members at `urls` belong to; `None` if none of them has an ID.
pub async fn of_running(cluster: ClusterId, urls: &[String], connector: &dyn Connector) -> Option<Record> {
    let asked = urls
        .iter()
        .map(|url| timeout(TIMEOUT, founding_of(connector, url, None)));
    let statuses = join_all(asked)
        .await
        .into_iter()
        .filter_map(|status| status.ok()?.ok()?);
    let statuses: Vec<Status> = statuses
        .filter(|status| status.record.cluster == cluster.0)
        .collect();
    let weight = |status: &&Status| {
        let same = statuses
            .iter()
            .filter(|other| other.record.stage == status.record.stage);
        (same.count(), status.is_ready)
    };
    let record = &statuses.iter().max_by_key(weight)?.record;
    record.stage.id().map(|_| record.clone())
}

/// Makes the record durable with which the member starts. Call it before the node opens the data directory.
pub fn prepare(config: &Config, record: &Record) -> anyhow::Result<()> {
    match file::load(&config.data_dir) {
        Ok(Some(stored)) if stored == *record => Ok(()),
        _ => save(&config.data_dir, record),
    }
}

pub(super) fn save(data_dir: &Path, record: &Record) -> anyhow::Result<()> {
    file::save(data_dir, record).with_context(|| format!("cannot write {}", file::path(data_dir).display()))
}

/// Returns the error of a member whose voters at `urls` belong to another founding.
pub(super) fn refusal(data_dir: &Path, record: &Record, mut urls: Vec<String>) -> anyhow::Error {
    urls.sort();
    let (dir, urls) = (data_dir.display(), urls.join(", "));
    if record.is_empty() {
        return anyhow!(
            "member {:x} has already been bootstrapped in the cluster at {urls}: its data directory {dir} is lost or \
             wrong; mount the right one, or empty it, remove the member from the cluster and add it again",
            record.member
        );
    }
    anyhow!(
        "the data directory {dir} belongs to another founding of this cluster than the members at {urls}: they were \
         started empty, restored or forced to a new cluster, or this directory was. Its data is unchanged. If it is the \
         right data, stop those members and start them on their previous directories, or start this one with \
         --force-new-cluster. Otherwise move this directory away, remove the member from the cluster and add it again"
    )
}

//! The programs and flags of a cluster of etcd with a guest, and the operator's checks for traces of that guest.

use super::operator::PATIENCE_SECONDS;
use super::protocol::{metrics, within};
use super::site::{Programs, Site};
use crate::twin::schedule::guests::{GUEST, Visit};
use crate::twin::schedule::step::Audit;
use anyhow::{Context, ensure};
use etcd_client::{AlarmAction, AlarmType, Compare, CompareOp, GetOptions, Txn, TxnOp};
use std::process::Command;

/// Has the revision of the last compaction.
const COMPACTED: &str = "compact_rev_key";

/// Adds the program of a machine and its own flags. Returns whether it is etcd.
pub(super) fn add_program(
    command: &mut Command,
    programs: &Programs,
    visit: &Visit,
    machine: usize,
) -> anyhow::Result<bool> {
    if machine == GUEST {
        command
            .arg(&programs.server)
            .args((!programs.is_etcd).then_some("--replica"));
        command.args(visit.has_small_quota.then_some("--quota-backend-bytes=5000000"));
        return Ok(programs.is_etcd);
    }
    let is_old = Command::new(&programs.etcd)
        .arg("--version")
        .output()?
        .stdout
        .starts_with(b"etcd Version: 3.5");
    let known = visit
        .voter_flags
        .iter()
        .filter(|flag| !is_old || !flag.contains("catchup"));
    command.arg(&programs.etcd).args(known.map(|flag| match *flag {
        flag if is_old => flag.to_owned(),
        "--experimental-compact-hash-check-enabled" => "--feature-gates=CompactHashCheck=true".to_owned(),
        "--experimental-initial-corrupt-check" => "--feature-gates=InitialCorruptCheck=true".to_owned(),
        flag => flag.replace("experimental-", ""),
    }));
    Ok(true)
}

pub(super) async fn compact(site: &Site, machine: usize) -> anyhow::Result<()> {
    let mut client = site.client(machine).await;
    let found = client.get(COMPACTED, None).await?;
    let (revision, version) = (
        found.header().context("no header")?.revision(),
        found.kvs().first().map_or(0, |pair| pair.version()),
    );
    let announcement = Txn::new()
        .when([Compare::version(COMPACTED, CompareOp::Equal, version)])
        .and_then([TxnOp::put(COMPACTED, revision.to_string(), None)]);
    client.txn(announcement).await?;
    Ok(client.compact(revision, None).await.map(drop)?)
}

pub(super) async fn check(site: &Site, machine: usize, audit: Audit) -> anyhow::Result<()> {
    if audit != Audit::CaughtUp {
        return within(PATIENCE_SECONDS, examine(site, machine, audit)).await;
    }
    site.write(0, &format!("step/{}", site.step), PATIENCE_SECONDS)
        .await?;
    site.retry(machine, 2 * PATIENCE_SECONDS, async || {
        examine(site, machine, audit).await
    })
    .await
}

async fn examine(site: &Site, machine: usize, audit: Audit) -> anyhow::Result<()> {
    let mut client = site.client(machine).await;
    match audit {
        Audit::CaughtUp => {
            let found = client
                .get(
                    format!("step/{}", site.step),
                    Some(GetOptions::new().with_serializable()),
                )
                .await?;
            ensure!(found.count() == 1, "it lacks a write");
        }
        Audit::NoAlarm => {
            let listed = client.alarm(AlarmAction::Get, AlarmType::None, None).await?;
            ensure!(listed.alarms().is_empty(), "{:?}", listed.alarms()[0].alarm());
        }
        Audit::History => {
            let found = client.get(COMPACTED, None).await?;
            let revision = found
                .kvs()
                .first()
                .context("no compaction")?
                .value_str()?
                .parse()?;
            client
                .get(COMPACTED, Some(GetOptions::new().with_revision(revision)))
                .await?;
        }
        Audit::NoHash => {
            let page = metrics(&site.host(machine)).await?;
            let count = page
                .lines()
                .find_map(|line| line.strip_prefix("etcd_mvcc_hash_rev_duration_seconds_count "));
            ensure!(count == Some("0"), "it has computed {count:?} hashes");
        }
    }
    Ok(())
}

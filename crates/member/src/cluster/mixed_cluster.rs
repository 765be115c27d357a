//! Conditions for members that run etcd and Quorate in one cluster.
//!
//! etcd blocks its writes while it computes a hash. A voter therefore only asks for a new hash while the store is small,
//! and otherwise compares the hashes that compactions have left behind.

use anyhow::{Context, bail};
use config::Config;
use node::{Bootstrap, DataComparison, Handle};
use peer::rafthttp::{Peers, SUPPORTED_ETCD, is_supported};
use peer::{Connector, members_of, version_of};
use startup::data_dir::KnownMembers;
use state_machine::membership::Version;
use std::collections::BTreeMap;
use std::time::Duration;
use tracing::{error, info, warn};

/// The feature gate.
pub(crate) const GATE: &str = "MixedCluster";

/// Timeout for asking a member for its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// A member that has just started lists earlier members until it has replayed its log, so a difference must last.
const COMPARE_VOTERS_ATTEMPTS: u32 = 4;

/// Interval between comparisons of the data with the other members.
const COMPARE_INTERVAL: Duration = Duration::from_secs(60);

/// Versions of the members that run etcd, with the number of members of each.
type Etcds = BTreeMap<Version, usize>;

/// Checks the running members before etcd's data is imported: they must run a supported version, and agree on the voters.
pub(crate) async fn check_before_import(
    config: &Config,
    known: &KnownMembers,
    connector: &dyn Connector,
) -> anyhow::Result<()> {
    let others = || known.peers().map(|member| member.peer_urls.clone());
    check_etcds(config, &find_etcds(others(), connector).await)?;
    if config.force_new_cluster {
        return Ok(());
    }
    let mut attempts = 1..COMPARE_VOTERS_ATTEMPTS;
    loop {
        let asked = others().flatten().map(|url| async move {
            tokio::time::timeout(VERSION_TIMEOUT, members_of(connector, &url))
                .await
                .ok()?
                .ok()
        });
        let running = futures::future::join_all(asked).await.into_iter().flatten();
        match known.compare(running.map(|running| (running.cluster, running.members))) {
            Err(_) if attempts.next().is_some() => tokio::time::sleep(VERSION_TIMEOUT).await,
            compared => return compared.context("cannot import etcd's data directory"),
        }
    }
}

/// Checks the programs of a cluster that this member is about to join. The member at `url` must respond. Returns the oldest
/// version of etcd, or the reason not to join.
pub(crate) async fn check_before_join(
    config: &Config,
    url: &str,
    members: impl Iterator<Item = Vec<String>>,
    connector: &dyn Connector,
) -> Result<anyhow::Result<Option<Version>>, peer::Error> {
    let mut etcds = find_etcds(members, connector).await;
    if etcds.is_empty() {
        // A busy cluster may have missed the short timeout.
        etcds.extend(etcd_version(&version_of(connector, url).await?).map(|version| (version, 1)));
    }
    Ok(check_etcds(config, &etcds).map(|()| etcds.into_keys().next()))
}

fn etcd_version(versions: &peer::Versions) -> Option<Version> {
    versions
        .server
        .parse()
        .ok()
        .filter(|_| versions.quorate.is_empty())
}

/// Checks all other members known to the node. Completes when they are acceptable.
pub(crate) async fn check_members(
    config: &Config,
    node: &Handle,
    bootstrap: &Bootstrap,
    connector: &dyn Connector,
) -> anyhow::Result<()> {
    let own = node.member_id();
    let cluster = node.cluster();
    let known = cluster.members().filter(|member| member.id != own);
    let mut urls: Vec<_> = known.map(|member| member.peer_urls.clone()).collect();
    if urls.is_empty() {
        // A member that joins has not received the log yet.
        let (Bootstrap::New { members, .. } | Bootstrap::Join { members, .. }) = bootstrap;
        let others = members.iter().filter(|member| member.id != own.0);
        urls = others.map(|member| member.peer_urls.clone()).collect();
    }
    let etcds = find_etcds(urls.into_iter(), connector).await;
    check_etcds(config, &etcds)?;
    if !etcds.is_empty() {
        info!("{}", describe(&etcds));
    }
    Ok(())
}

/// Completes with an error when this member's data differs from that of a majority, while other members run etcd. Without
/// this, a difference between the two programs would only show when the wrong one is read.
pub(crate) async fn compare_data(node: &Handle, peers: &Peers) -> anyhow::Error {
    let mut comparison = DataComparison::default();
    loop {
        tokio::time::sleep(COMPARE_INTERVAL).await;
        if peers.etcd_members() == 0 {
            continue;
        }
        match comparison.turn(node).await {
            Ok(differing) => {
                if let Err(error) = check_differences(&differing, node.cluster().members().count()) {
                    return error;
                }
            }
            Err(error) => warn!(%error, "cannot compare the data of all members; will retry"),
        }
    }
}

/// Lets a replica that a tool has promoted campaign last, and hand leadership back, beside etcd. `priority` is its
/// usual one. A leader that an operator has chosen ignores priorities.
pub(crate) async fn leave_leadership_to_etcd(node: Handle, peers: Peers, priority: u16) {
    let mut was_guest = false;
    loop {
        tokio::time::sleep(node.election_timeout() / 2).await;
        let votes = node.cluster().voters().any(|voter| voter.id == node.member_id());
        let is_guest = votes && peers.etcd_members() > 0;
        node.raft()
            .set_leader_priority(if is_guest { 0 } else { priority });
        // Also as a learner, because an election can follow its promotion at once.
        node.raft().defer_elections(peers.etcd_members() > 0);
        if is_guest && !was_guest {
            warn!(
                "this replica was promoted, and counts towards the quorum of etcd; it hands leadership back while it has --replica"
            );
        }
        was_guest = is_guest;
    }
}

/// Fails if the members whose data differs from this member's are a majority of all `members`. Fewer are only logged.
fn check_differences(differing: &[model::MemberId], members: usize) -> anyhow::Result<()> {
    let ids = Vec::from_iter(differing.iter().map(ToString::to_string)).join(",");
    if differing.len() > members / 2 {
        bail!(
            "the data of this member differs from that of the majority, {ids}; remove it from the cluster, delete its \
             data directory, and add it again"
        );
    }
    if !differing.is_empty() {
        error!(
            members = ids,
            "the data of other members differs from that of this member"
        );
    }
    Ok(())
}

/// Asks all members concurrently for their versions. Skips those that do not respond in time.
async fn find_etcds(members: impl Iterator<Item = Vec<String>>, connector: &dyn Connector) -> Etcds {
    let asked = members.map(|urls| async move {
        for url in urls {
            if let Ok(Ok(versions)) = tokio::time::timeout(VERSION_TIMEOUT, version_of(connector, &url)).await
            {
                return etcd_version(&versions);
            }
        }
        None
    });
    let mut etcds = Etcds::new();
    for version in futures::future::join_all(asked).await.into_iter().flatten() {
        *etcds.entry(version).or_default() += 1;
    }
    etcds
}

fn check_etcds(config: &Config, etcds: &Etcds) -> anyhow::Result<()> {
    let found = list(etcds);
    if !etcds.is_empty() && !config.features.is_enabled(GATE) {
        bail!(
            "this cluster has {found}; to run Quorate beside etcd, set --feature-gates={GATE}=true; to replace all \
             members at once, stop etcd on all of them first"
        );
    }
    if !etcds.keys().copied().all(is_supported) {
        bail!(
            "this cluster has {found}, but Quorate can only run beside etcd {SUPPORTED_ETCD}; use such a version, or \
             migrate through a snapshot"
        );
    }
    Ok(())
}

/// Returns, for example, `2 etcd 3.7.1 members`.
fn list(etcds: &Etcds) -> String {
    let parts = etcds.iter().map(|(version, count)| {
        let plural = if *count == 1 { "" } else { "s" };
        format!("{count} etcd {version} member{plural}")
    });
    parts.collect::<Vec<_>>().join(" and ")
}

fn describe(etcds: &Etcds) -> String {
    format!("joining a cluster of {}", list(etcds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::settings::Settings;

    fn config(gates: &str) -> Config {
        let flag = format!("--feature-gates={gates}");
        let (settings, _) = Settings::from_args([flag], Default::default()).unwrap();
        Config::from_settings(&settings).unwrap()
    }

    #[test]
    fn members_that_run_etcd_need_the_gate_and_a_supported_version() {
        let etcds = Etcds::from([("3.7.1".parse().unwrap(), 2)]);
        assert_eq!(describe(&etcds), "joining a cluster of 2 etcd 3.7.1 members");
        let error = check_etcds(&config("MixedCluster=false"), &etcds)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("2 etcd 3.7.1 members") && error.contains("MixedCluster=true"),
            "{error}"
        );
        check_etcds(&config("MixedCluster=true"), &etcds).unwrap();
        let old = Etcds::from([("3.4.23".parse().unwrap(), 1), ("3.7.1".parse().unwrap(), 1)]);
        let error = check_etcds(&config("MixedCluster=true"), &old)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("1 etcd 3.4.23 member and 1 etcd 3.7.1 member"),
            "{error}"
        );
        check_etcds(&config(""), &Etcds::new()).unwrap();
    }

    /// Fault: a member with correct data stops, or one that differs from the majority keeps serving.
    #[test]
    fn only_a_differing_majority_stops_a_member() {
        let others = [10, 11, 12].map(model::MemberId);
        for (members, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
            check_differences(&others[..majority - 1], members).unwrap();
            let error = check_differences(&others[..majority], members).unwrap_err();
            assert!(error.to_string().contains("the majority, a"), "{error}");
        }
    }
}

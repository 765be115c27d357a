//! Start with an empty data directory and automatic member replacement: joins the running cluster, or creates it.

use crate::bootstrap::{BootstrapResult, check_version, to_member};
use crate::discover::{self, InitialMembers, Source};
use crate::foundings::HELD_BACK;
use crate::replacement::{Retry, ask_leader};
use anyhow::{Context, anyhow, bail, ensure};
use config::Config;
use config::address::texts;
use founding::{Candidate, LISTEN_TIME, Seeds, Stage};
use futures::future::join_all;
use membership::{Cluster, ReplacementPolicy};
use model::{ClusterId, MemberId};
use peer::{
    ClusterMembers, Connector, HeardClusters, JoinRequest, JoinResponse, clusters_heard_by, founding_of,
    members_of, nonce_of, request_join,
};
use std::collections::BTreeSet;
use tokio::time::Instant;
use tracing::info;
use wal::Wal;

/// Waits until this process is a member. The caller must serve `nonce` at the peer URLs meanwhile.
pub async fn run(
    config: &Config,
    policy: ReplacementPolicy,
    connector: &dyn Connector,
    nonce: u64,
    heard: &HeardClusters,
) -> anyhow::Result<BootstrapResult> {
    check_store_has_log(config)?;
    let joiner = Joiner {
        config,
        policy,
        connector,
        nonce,
        heard,
        began: Instant::now(),
    };
    let mut initial = discover::first_members(config).await?;
    let mut retry = Retry::default();
    loop {
        match joiner.attempt(&initial).await {
            Ok(result) => return remove_empty_log(config).map(|()| result),
            Err(reason) => retry.wait(format!("{reason:#}")).await,
        }
        // DNS records appear as their machines start.
        if matches!(config.discovery, Source::Srv { .. }) {
            initial = discover::first_members(config).await.unwrap_or(initial);
        }
    }
}

/// Rejects a data directory that has lost only its log. The new member could not start with the old store.
fn check_store_has_log(config: &Config) -> anyhow::Result<()> {
    ensure!(
        Wal::exists(&config.log_dir())? || !config.data_dir.join("member/store").exists(),
        "{} has a store, but {} has no raft log; mount the log's disk, or empty the data directory to join as a new member",
        config.data_dir.display(),
        config.log_dir().display()
    );
    Ok(())
}

/// Removes a log without records, which an interrupted start has left. It may name another member ID.
fn remove_empty_log(config: &Config) -> anyhow::Result<()> {
    if Wal::exists(&config.log_dir())? {
        let dir = wal::Disk::open(&config.log_dir())?;
        for name in Wal::inspect(&dir)?.map(|log| log.files).unwrap_or_default() {
            wal::Dir::remove(&dir, &name)?;
        }
    }
    Ok(())
}

struct Joiner<'a> {
    config: &'a Config,
    policy: ReplacementPolicy,
    connector: &'a dyn Connector,
    nonce: u64,
    heard: &'a HeardClusters,
    began: Instant,
}

impl Joiner<'_> {
    /// Returns the identity of this member, or the reason to wait.
    async fn attempt(&self, initial: &InitialMembers) -> anyhow::Result<BootstrapResult> {
        let seeds = initial.members.members.values().flatten().cloned().collect();
        let running = self.running(seeds).await;
        let founding = self.founding(initial);
        if running.is_empty() {
            let (cluster, own) =
                founding.context("no member responds, and this one cannot create the cluster")?;
            // A standby is not among the initial members, and shows only by its calls.
            tokio::time::sleep_until(self.began + LISTEN_TIME).await;
            ensure!(!self.heard.contains(cluster.id()), HELD_BACK);
            self.check_all_empty(&cluster, own).await?;
            info!(
                "member replacement: all initial members have empty data directories; creating the cluster"
            );
            return Ok(BootstrapResult::new_cluster(&cluster, own));
        }
        let cluster = self.choose_cluster(initial, &running).await?;
        let mut running = running;
        running.retain(|(_, list)| list.cluster == cluster);
        // The other initial members have created the cluster, and this one has never been part of it.
        if let Ok((cluster, own)) = founding
            && running.iter().all(|(_, list)| list.cluster == cluster.id())
            && self.is_awaited(&running, own).await
        {
            return Ok(BootstrapResult::new_cluster(&cluster, own));
        }
        // The leader may have joined after the initial members.
        let listed = running.into_iter().flat_map(|(_, list)| list.members);
        let mut running = self
            .running(listed.flat_map(|member| member.peer_urls).collect())
            .await;
        // Another cluster may have taken over the address of a lost member.
        running.retain(|(_, list)| list.cluster == cluster);
        self.join(running.into_iter().map(|(url, _)| url).collect()).await
    }

    /// Returns the one running cluster that the settings confirm.
    async fn choose_cluster(
        &self,
        initial: &InitialMembers,
        running: &[(String, ClusterMembers)],
    ) -> anyhow::Result<ClusterId> {
        let seeds = Seeds {
            members: &initial.members,
            token: &initial.token,
            own: &self.config.name,
            has_names: !matches!(self.config.discovery, Source::Srv { .. }),
        };
        let mut confirmed = BTreeSet::new();
        for (url, list) in running {
            let same = running.iter().filter(|(_, other)| other.cluster == list.cluster);
            let status = founding_of(self.connector, url, None).await.ok().flatten();
            let candidate = Candidate {
                cluster: &Cluster::from_members(list.cluster, list.members.iter().map(to_member).collect()),
                urls: &same.map(|(url, _)| url.clone()).collect::<Vec<_>>(),
                record: status.as_ref().map(|status| &status.record),
            };
            if seeds.confirm(&candidate) {
                confirmed.insert(list.cluster.0);
            }
        }
        if let (Some(cluster), 1) = (confirmed.first(), confirmed.len()) {
            return Ok(ClusterId(*cluster));
        }
        let urls: Vec<&str> = running.iter().map(|(url, _)| url.as_str()).collect();
        bail!(
            "the initial members do not match the cluster at {}; correct the URL, or list two of its current members \
             with their names",
            urls.join(", ")
        )
    }

    /// Returns the URLs at which a member responds, each with its list of members.
    async fn running(&self, urls: BTreeSet<String>) -> Vec<(String, ClusterMembers)> {
        let asked = urls.into_iter().map(|url| async move {
            let list = members_of(self.connector, &url).await.ok()?;
            Some((url, list))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns the cluster that the initial members would create, and the ID of this one in it.
    fn founding(&self, initial: &InitialMembers) -> anyhow::Result<(Cluster, MemberId)> {
        ensure!(!self.config.join, "--initial-cluster-state is existing");
        // With only some of the addresses, a second cluster could arise beside a running one.
        ensure!(
            initial.members.members.len() >= self.policy.target_voters,
            "there are fewer initial members than --target-voters"
        );
        initial.cluster(&self.config.name)
    }

    /// Returns whether all running members confirm that this one has never started.
    async fn is_awaited(&self, running: &[(String, ClusterMembers)], own: MemberId) -> bool {
        for (url, list) in running {
            let may_start = match founding_of(self.connector, url, None).await {
                Ok(Some(status)) if status.record.stage == Stage::New => !self.heard.contains(list.cluster),
                Ok(Some(status)) => !status.record.directories.contains_key(&own.0),
                Ok(None) => true,
                Err(_) => false,
            };
            if !may_start {
                return false;
            }
        }
        let request = JoinRequest::Bootstrap(own.0);
        let asked = join_all(
            running
                .iter()
                .map(|(url, _)| request_join(self.connector, url, &request)),
        )
        .await;
        asked
            .iter()
            .all(|response| matches!(response, Ok(JoinResponse::Accepted(_))))
    }

    /// Checks that no initial member has data. A member that is down may have the only copy.
    async fn check_all_empty(&self, cluster: &Cluster, own: MemberId) -> anyhow::Result<()> {
        for member in cluster.members().filter(|member| member.id != own) {
            let asked = join_all(member.peer_urls.iter().map(|url| nonce_of(self.connector, url))).await;
            if let Some(Err(error)) = asked.into_iter().reduce(Result::or) {
                bail!("a new cluster needs all initial members, with empty data directories: {error}");
            }
            for url in &member.peer_urls {
                let heard = clusters_heard_by(self.connector, url).await;
                ensure!(!heard.is_ok_and(|heard| heard.contains(cluster.id())), HELD_BACK);
            }
        }
        Ok(())
    }

    async fn join(&self, urls: Vec<String>) -> anyhow::Result<BootstrapResult> {
        check_version(urls.first().context("no member responds")?, self.connector).await?;
        let request = JoinRequest::Admit {
            token: self.config.initial_cluster_token.clone(),
            peer_urls: texts(&self.config.advertise_peer),
            nonce: self.nonce,
        };
        let (member, leader) = ask_leader(self.connector, &urls, &request)
            .await
            .map_err(|reason| anyhow!(reason))?;
        let running = members_of(self.connector, leader).await?;
        let founding = founding_of(self.connector, leader, None)
            .await?
            .map(|status| status.record);
        info!(%member, cluster = %running.cluster, "member replacement: joining the running cluster");
        Ok(BootstrapResult::joined(running, member, founding.as_ref()))
    }
}

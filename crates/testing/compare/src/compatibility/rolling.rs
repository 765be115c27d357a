//! A rolling upgrade of three members and its rollback, while clients use the cluster.
//!
//! After each restart, each version in the cluster leads once, and every member serves each kind of request that involves
//! the leader.

mod requests;
mod workload;

use crate::compatibility::{Build, TIMEOUT};
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, Setup, eventually};
use workload::Workload;

/// Entries after which a member releases its log, so that a member that was down needs a snapshot.
const SNAPSHOT_COUNT: u64 = 50;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Version {
    Old,
    New,
}

struct Upgrade<'a> {
    builds: [&'a Build; 2],
    cluster: Cluster,
    versions: [Version; 3],
}

/// Upgrades a cluster from `old` to `new` and rolls it back. Prints each step. Fails or panics at the first fault.
pub async fn upgrade_and_roll_back(old: &Build, new: &Build) -> Result<()> {
    let setup = Setup::default()
        .flag(&format!("--snapshot-count={SNAPSHOT_COUNT}"))
        .flag("--snapshot-catchup-entries=20")
        // The leader compares the hashes of all members, and raises an alarm if they differ.
        .flag("--corrupt-check-time=2s");
    let mut cluster = old.prepare(setup, 3);
    cluster.start_all();
    cluster.wait_ready().await;
    let workload = Workload::start(&cluster).await;
    let mut upgrade = Upgrade {
        builds: [old, new],
        cluster,
        versions: [Version::Old; 3],
    };
    for version in [Version::New, Version::Old] {
        for member in 0..3 {
            // The first member of each direction gets a snapshot from the other version. The others use their own data.
            upgrade.restart(member, version, member == 0).await?;
            // Member 0 has the version of this direction, and member 2 the other one until it has restarted.
            for leader in if member < 2 { &[2, 0][..] } else { &[2] } {
                upgrade.move_leader(*leader).await;
                println!(
                    "members {:?}, leader {:?}",
                    upgrade.versions, upgrade.versions[*leader]
                );
                requests::check_all(&upgrade.cluster).await?;
                workload.progress().await?;
            }
            if member == 0 {
                upgrade.add_and_remove_member(version).await?;
            }
        }
    }
    let summary = workload.finish(&upgrade.cluster).await?;
    let revision = upgrade.cluster.assert_same_hash().await;
    println!("ok: {summary}; all members have the same hash at revision {revision}");
    Ok(())
}

impl Upgrade<'_> {
    async fn restart(&mut self, member: usize, version: Version, with_snapshot: bool) -> Result<()> {
        println!("restarting member {member} as {version:?}");
        let status = self.cluster.members[member].stop().await;
        // A member ends by the signal that it received. Release 2679cb8 exits with the status that a shell shows for it.
        ensure!(
            status.code().is_none_or(|code| code == 0 || code == 143),
            "member {member} ended with {status}"
        );
        self.cluster.members[member].set_binary(&self.builds[version as usize].server);
        self.versions[member] = version;
        if !with_snapshot {
            self.cluster.members[member].start();
            self.cluster.wait_serving(member).await;
            return Ok(());
        }
        // The leader releases its log in the background, so a first attempt can come too early.
        for _ in 0..5 {
            requests::write_many(&self.cluster, (member + 1) % 3, 4 * SNAPSHOT_COUNT).await;
            self.cluster.members[member].start();
            self.cluster.wait_serving(member).await;
            if self.received_snapshot(member).await? {
                println!("member {member} received a snapshot from the other version");
                return Ok(());
            }
            self.cluster.members[member].stop().await;
        }
        anyhow::bail!("member {member} did not need a snapshot")
    }

    async fn received_snapshot(&self, member: usize) -> Result<bool> {
        let (_, metrics) = e2e::get(self.cluster.members[member].client_port, "/metrics").await?;
        let mut counters = metrics
            .lines()
            .filter(|line| line.starts_with("etcd_network_snapshot_receive_success"));
        Ok(counters.any(|line| !line.ends_with(" 0")))
    }

    async fn move_leader(&mut self, to: usize) {
        let cluster = &self.cluster;
        let id = cluster.member_id(to).await;
        eventually(TIMEOUT, async || {
            for member in 0..3 {
                let status = cluster.status(member).await?;
                if member != to && status.leader() == status.header().context("a header")?.member_id() {
                    cluster.client_of(member).await.move_leader(id).await?;
                }
            }
            for member in 0..3 {
                ensure!(
                    cluster.status(member).await?.leader() == id,
                    "member {to} is not the leader"
                );
            }
            Ok(())
        })
        .await;
    }

    /// Joins a learner of the version that member 0, the leader, does not run. A follower of that version promotes it.
    async fn add_and_remove_member(&mut self, leader_version: Version) -> Result<()> {
        let version = self.versions[1];
        println!("adding a member as {version:?}, leader {leader_version:?}");
        let added = self.cluster.add_member(true).await;
        self.cluster.members[added].set_binary(&self.builds[version as usize].server);
        self.cluster.members[added].start();
        let (id, client) = (
            self.cluster.member_id(added).await,
            self.cluster.client_of(1).await,
        );
        eventually(TIMEOUT, async || {
            let promoted = client.clone().member_promote(id).await;
            // An attempt that timed out can have succeeded.
            let members = client.clone().member_list().await?;
            let is_voter = members
                .members()
                .iter()
                .any(|member| member.id() == id && !member.is_learner());
            ensure!(is_voter, "the learner is not promoted: {:?}", promoted.err());
            Ok(())
        })
        .await;
        self.cluster.assert_same_hash().await;
        eventually(TIMEOUT, async || {
            let removed = client.clone().member_remove(id).await;
            let members = client.clone().member_list().await?;
            ensure!(
                members.members().len() == 3,
                "the member is not removed: {:?}",
                removed.err()
            );
            Ok(())
        })
        .await;
        self.cluster.members.remove(added);
        Ok(())
    }
}

//! Automatic member replacement.

use e2e::{Authority, Cluster, Setup, SteadyClient, eventually};
use std::collections::BTreeSet;
use std::time::Duration;

fn setup() -> Setup {
    Setup::default().flag("--target-voters=3")
}

fn lose_disk(cluster: &mut Cluster, member: usize) {
    cluster.members[member].kill();
    std::fs::remove_dir_all(cluster.members[member].data_dir()).unwrap();
}

/// Returns the IDs of the voters, as one member knows them.
async fn voters(cluster: &Cluster, member: usize) -> BTreeSet<u64> {
    let list = eventually(Duration::from_secs(30), async || {
        let mut client = cluster.client_of(member).await;
        client.get("barrier", None).await?;
        Ok(client.member_list().await?)
    })
    .await;
    let voters = list.members().iter().filter(|member| !member.is_learner());
    voters.map(etcd_client::Member::id).collect()
}

/// Waits until exactly the members of `cluster` vote, and compares their data.
async fn assert_complete(cluster: &Cluster) {
    cluster.wait_ready().await;
    let mut expected = BTreeSet::new();
    for member in 0..cluster.members.len() {
        expected.insert(cluster.member_id(member).await);
    }
    assert_eq!(voters(cluster, 0).await, expected);
    cluster.assert_same_hash().await;
}

/// Catches a member that votes again under its old ID. Also covers snapshots, TLS between members, and a leader that
/// dies during the replacement.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_disk_returns_with_a_new_id() {
    let authority = Authority::new();
    let setup = setup()
        .peer_tls(&authority)
        .flag("--snapshot-count=5")
        .flag("--snapshot-catchup-entries=5");
    let mut cluster = setup.start(3).await;
    let client = SteadyClient::start(cluster.endpoints(), "load").await;
    let lost = cluster.leader().await;
    let old_id = cluster.member_id(lost).await;
    lose_disk(&mut cluster, lost);
    cluster.members[lost].start();
    cluster.members[lost]
        .wait_for_log("ready to serve client requests")
        .await;

    let logs: String = cluster.members.iter().map(|member| member.log()).collect();
    assert!(logs.contains("a process with an empty data directory serves its peer URL"));
    let leader = cluster.leader().await;
    cluster.members[leader].kill();
    cluster.members[leader].start();

    assert_complete(&cluster).await;
    assert_ne!(cluster.member_id(lost).await, old_id);
    client.finish(cluster.members[lost].endpoint(), "load").await;
}

/// Catches a cluster that grows beyond its size. The standby finds the cluster through a discovery that is complete.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_replaces_a_member_that_is_gone() {
    let service = Cluster::start(1).await;
    service
        .client()
        .await
        .put("/_etcd/registry/token/_config/size", "3", None)
        .await
        .unwrap();
    let flags = [
        "--discovery-token=token".to_owned(),
        format!("--discovery-endpoints={}", service.members[0].endpoint()),
    ];
    let mut cluster = setup().flag("--replace-after=5s").prepare(4);
    for member in &mut cluster.members {
        member.replace_flag("initial-cluster", &flags);
    }
    cluster.members[..3].iter_mut().for_each(|member| member.start());
    let client = SteadyClient::start(cluster.endpoints()[..3].to_vec(), "load").await;
    cluster.members[3].start();
    cluster.members[3]
        .wait_for_log("the cluster has enough voters")
        .await;
    assert_eq!(voters(&cluster, 0).await.len(), 3);

    let mut gone = cluster.members.remove(0);
    gone.kill();
    assert_complete(&cluster).await;
    client.finish(cluster.members[2].endpoint(), "load").await;

    gone.start();
    gone.wait_for_log("permanently removed from the cluster").await;
}

/// Catches replacements that overlap, or that wait for each other forever.
#[tokio::test(flavor = "multi_thread")]
async fn two_of_five_members_are_replaced_in_turn() {
    let mut cluster = Setup::default().flag("--target-voters=5").start(5).await;
    for member in [1, 2] {
        lose_disk(&mut cluster, member);
        cluster.members[member].start();
    }
    for member in [1, 2] {
        cluster.members[member]
            .wait_for_log("joining the running cluster")
            .await;
    }
    assert_complete(&cluster).await;
    let logs = cluster.members[1].log() + &cluster.members[2].log();
    assert!(logs.contains("another replacement is in progress"), "{logs}");
}

/// Catches the removal of a member that only restarts, by a process with a copy of its configuration.
#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_address_or_token_changes_nothing() {
    let mut cluster = setup().start(3).await;
    let before = voters(&cluster, 0).await;
    cluster.members[2].stop().await;
    let initial = cluster.initial_cluster();
    for (flag, value, reason) in [
        (
            "initial-advertise-peer-urls",
            cluster.members[2].peer_url(),
            "the leader cannot reach this process",
        ),
        (
            "initial-cluster-token",
            "other".to_owned(),
            "the leader has another --initial-cluster-token",
        ),
    ] {
        let index = cluster.prepare_member(|_| initial.clone());
        let mut member = cluster.members.remove(index);
        member.replace_flag(flag, &[format!("--{flag}={value}")]);
        member.start();
        member.wait_for_log(reason).await;
    }
    cluster.members[2].start();
    assert_eq!(voters(&cluster, 2).await, before);
}

/// Catches an empty majority that creates a new cluster, and would overwrite the last copy of the data.
#[tokio::test(flavor = "multi_thread")]
async fn empty_members_do_not_outvote_the_last_copy() {
    let mut cluster = setup().start(3).await;
    cluster
        .client_of(0)
        .await
        .put("key", "value", None)
        .await
        .unwrap();
    cluster.members[0].kill();
    lose_disk(&mut cluster, 1);
    lose_disk(&mut cluster, 2);
    cluster.members[1..].iter_mut().for_each(|member| member.start());
    for member in &cluster.members[1..] {
        member
            .wait_for_log("a new cluster needs all initial members")
            .await;
    }
    cluster.members[0].start();
    for member in &cluster.members[1..] {
        member
            .wait_for_log("no leader that runs Quorate is reachable")
            .await;
        assert!(!member.data_dir().join("member/wal").exists());
    }
}

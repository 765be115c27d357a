//! Followers that need entries which the leader no longer has in memory.

use e2e::{Setup, Writer};

/// Catches a follower that does not recover through a snapshot, or differs afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn lagging_follower_recovers_through_snapshot() {
    let setup = Setup::default()
        .flag("--snapshot-count=50")
        .flag("--snapshot-catchup-entries=10");
    let mut cluster = setup.start(3).await;
    let leader = cluster.leader().await;
    let lagging = (leader + 1) % 3;
    cluster.members[lagging].stop().await;

    let others: Vec<String> = (0..3)
        .filter(|i| *i != lagging)
        .map(|i| cluster.members[i].endpoint())
        .collect();
    let writer = Writer::start(&others, "snap", 4);
    writer.progress(1500).await;
    cluster.members[lagging].start();
    cluster.wait_serving(lagging).await;
    writer.progress(200).await;
    writer.finish_and_check(&cluster.endpoints(), "snap").await;
    cluster.assert_same_hash().await;

    // The installed store must be durable.
    cluster.members[lagging].kill();
    cluster.members[lagging].start();
    cluster.wait_serving(lagging).await;
    cluster.assert_same_hash().await;
}

/// Snapshots after every entry, as in etcd's own test suite. Catches snapshots so expensive that the cluster becomes
/// unhealthy.
#[tokio::test(flavor = "multi_thread")]
async fn snapshot_after_every_entry_keeps_cluster_healthy() {
    let setup = Setup::default()
        .flag("--snapshot-count=1")
        .flag("--snapshot-catchup-entries=1");
    let cluster = setup.start(3).await;
    let writer = Writer::start(&cluster.endpoints(), "every", 10);
    writer.progress(500).await;
    writer.finish_and_check(&cluster.endpoints(), "every").await;
    cluster.assert_same_hash().await;
}

/// Catches a snapshot for a follower that has missed more than the 5,000 entries in memory. They fit into one segment,
/// so the test does not depend on the free space of the disk.
#[tokio::test(flavor = "multi_thread")]
async fn returning_follower_catches_up_from_the_log_on_disk() {
    let mut cluster = Setup::default().start(3).await;
    // A member decides at its start, and then once a second, whether it has followers to keep the log for. At the first
    // start it knows none yet, and the writes below can take less than a second.
    for member in &mut cluster.members {
        member.stop().await;
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let leader = cluster.leader().await;
    let absent = (leader + 1) % 3;
    cluster.members[absent].stop().await;

    let endpoints = [cluster.members[leader].endpoint()];
    let writer = Writer::start(&endpoints, "missed", 32);
    writer.progress(5200).await;
    writer.finish_and_check(&endpoints, "missed").await;
    cluster.members[absent].start();
    cluster.wait_serving(absent).await;
    cluster.assert_same_hash().await;
    for member in &cluster.members {
        assert!(
            !member.log().contains("creating a snapshot"),
            "{}",
            member.log_tail()
        );
    }
}

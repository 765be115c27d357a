//! SIGKILL under full load, repeatedly. `KILLS=N` sets the number of kills.
//!
//! Several clusters run at once, because a start mostly waits.

use e2e::{Cluster, Writer};
use prerequisites::needs;
use std::ops::AddAssign;
use std::time::Duration;
use tokio::time::Instant;

/// Result of one cluster.
#[derive(Default)]
struct Totals {
    kills: usize,
    acknowledged: usize,
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Totals) {
        self.kills += other.kills;
        self.acknowledged += other.acknowledged;
    }
}

/// Distributes the kills over the clusters. `KILLS` replaces the default number.
fn kills_per_cluster(default: usize, clusters: usize) -> impl Iterator<Item = usize> {
    let all = std::env::var("KILLS").map_or(default, |text| text.parse().expect("KILLS must be a number"));
    (0..clusters).map(move |cluster| all / clusters + usize::from(cluster < all % clusters))
}

/// Usually waits until the cluster accepts writes again. Every third time waits for a short time only, so that a member
/// can also be killed during its start.
async fn wait_before_kill(writer: &Writer, round: usize) {
    if !round.is_multiple_of(3) {
        writer.progress(1 + round as u64 * 37 % 200).await;
    } else {
        tokio::time::sleep(Duration::from_millis(20 + round as u64 * 37 % 180)).await;
    }
}

async fn kill_one(kills: usize) -> Totals {
    let mut cluster = Cluster::start(1).await;
    let writer = Writer::start(&cluster.endpoints(), "alone", 16);
    let mut revision = 0;
    for round in 0..kills {
        wait_before_kill(&writer, round).await;
        cluster.members[0].kill();
        cluster.members[0].start();
        if round % 4 == 0 {
            cluster.wait_serving(0).await;
            let status = cluster.status(0).await.expect("the member is ready");
            let now = status.header().map_or(0, |header| header.revision());
            assert!(now >= revision, "the revision decreased from {revision} to {now}");
            revision = now;
        }
    }
    cluster.wait_serving(0).await;
    let acknowledged = writer.finish_and_check(&cluster.endpoints(), "alone").await;
    Totals {
        kills,
        acknowledged: acknowledged.len(),
    }
}

/// Catches responses before the log is durable, and state that does not match the log after a restart (etcd#13766,
/// etcd#14370).
#[needs(exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn single_member_keeps_every_acknowledged_write() {
    let began = Instant::now();
    let tasks: Vec<_> = kills_per_cluster(support::repetitions(48, 200), 4)
        .map(|kills| tokio::spawn(kill_one(kills)))
        .collect();
    report(tasks, began).await;
}

async fn kill_of_three(kills: usize) -> Totals {
    let mut cluster = Cluster::start(3).await;
    let writer = Writer::start(&cluster.endpoints(), "three", 12);
    for round in 0..kills {
        wait_before_kill(&writer, round).await;
        if round % 10 == 9 {
            cluster.members.iter_mut().for_each(|member| member.kill());
            cluster.start_all();
            cluster.wait_ready().await;
        } else {
            let member = (round * 7 / 2) % 3;
            cluster.members[member].kill();
            cluster.members[member].start();
            cluster.wait_serving(member).await;
        }
    }
    cluster.wait_ready().await;
    let acknowledged = writer.finish_and_check(&cluster.endpoints(), "three").await;
    cluster.assert_same_hash().await;
    Totals {
        kills,
        acknowledged: acknowledged.len(),
    }
}

/// Same with three members. Kills one of them in turn, and every tenth time all at once.
#[needs(exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn three_members_keep_every_acknowledged_write() {
    let began = Instant::now();
    let tasks: Vec<_> = kills_per_cluster(support::repetitions(30, 60), 3)
        .map(|kills| tokio::spawn(kill_of_three(kills)))
        .collect();
    report(tasks, began).await;
}

async fn report(clusters: Vec<tokio::task::JoinHandle<Totals>>, began: Instant) {
    let mut totals = Totals::default();
    for cluster in clusters {
        totals += cluster.await.expect("all checks of the cluster pass");
    }
    println!(
        "{} kills, {} writes acknowledged, in {:?}",
        totals.kills,
        totals.acknowledged,
        began.elapsed()
    );
}

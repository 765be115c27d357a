//! Members whose syncs do not return.

use crate::ctl::quoratectl;
use e2e::{Cluster, DiskFaults, Setup, eventually};
use prerequisites::needs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
const HANG: Duration = Duration::from_secs(600);

async fn start(setup: Setup, size: usize) -> (Cluster, Vec<DiskFaults>) {
    let mut cluster = setup.prepare(size);
    let disks = Vec::from_iter((0..size).map(|_| DiskFaults::build().unwrap()));
    for (member, disk) in cluster.members.iter_mut().zip(&disks) {
        member.set_env(&Vec::from_iter(
            disk.env().iter().map(|(name, value)| (&**name, &**value)),
        ));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    (cluster, disks)
}

#[needs("cc")]
#[tokio::test(flavor = "multi_thread")]
async fn a_hung_leader_is_replaced_reported_and_keeps_serving() {
    let (mut cluster, disks) = start(Setup::default().flag("--auto-handover=false"), 3).await;
    let hung = cluster.leader().await;
    let (restarted, other, id) = ((hung + 1) % 3, (hung + 2) % 3, cluster.member_id(hung).await);
    disks[hung].delay_syncs([HANG; 2]);
    let writes_at = async |cluster: &Cluster, member| {
        anyhow::Ok(cluster.client_of(member).await.put("a", "", None).await?)
    };
    eventually(PATIENCE, async || {
        writes_at(&cluster, other).await?;
        anyhow::ensure!(
            ![0, id].contains(&cluster.status(other).await?.leader()),
            "it still leads"
        );
        let (is_healthy, report) =
            quoratectl(&[cluster.members[hung].endpoint()]).run(&["endpoint", "health"], "");
        anyhow::ensure!(
            !is_healthy && report.contains("its disk has not completed"),
            "{report}"
        );
        Ok(())
    })
    .await;

    cluster.members[restarted].stop().await;
    cluster.members[restarted].start();
    cluster.wait_serving(restarted).await;
    let successor = cluster.member_id(restarted).await;
    eventually(PATIENCE, async || {
        let _ = cluster.client_of(other).await.move_leader(successor).await;
        anyhow::ensure!(
            cluster.status(hung).await?.leader() == successor,
            "it does not follow the restarted member"
        );
        writes_at(&cluster, hung).await
    })
    .await;
}

#[needs("cc")]
#[tokio::test(flavor = "multi_thread")]
async fn leases_outlast_a_slow_start_of_the_only_member() {
    let (mut cluster, disks) = start(Setup::default(), 1).await;
    let lease = cluster.client().await.lease_grant(3, None).await.unwrap().id();
    cluster.members[0].kill();
    disks[0].delay_syncs([Duration::from_secs(5), Duration::ZERO]);
    cluster.members[0].start();
    let left = eventually(PATIENCE, async || {
        Ok(cluster.client().await.lease_time_to_live(lease, None).await?)
    })
    .await;
    assert!(left.ttl() > 0, "{left:?}");
    disks[0].delay_syncs([Duration::ZERO; 2]);
    eventually(PATIENCE, async || {
        anyhow::ensure!(
            cluster.client().await.leases().await?.leases().is_empty(),
            "the lease never expires"
        );
        Ok(())
    })
    .await;
}

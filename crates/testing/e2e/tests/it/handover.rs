//! Leaders that hand over by themselves, and members that send their clients away.

use e2e::{Cluster, Setup, eventually};
use std::time::Duration;

async fn wait_for_leader(cluster: &Cluster, member: usize) {
    let id = cluster.member_id(member).await;
    eventually(Duration::from_secs(60), || async {
        let leader = cluster.status(member).await?.leader();
        anyhow::ensure!(leader == id, "{leader:x} leads");
        Ok(())
    })
    .await;
}

/// Catches a flag that does not reach the engine, and a transfer at shutdown that counts as an operator's choice.
#[tokio::test(flavor = "multi_thread")]
async fn member_with_the_highest_priority_leads_again_after_its_restart() {
    let mut cluster = Setup::default()
        .own_flag(1, "--leader-priority=200")
        .start(3)
        .await;
    wait_for_leader(&cluster, 1).await;
    cluster.members[1].stop().await;
    cluster.members[1].start();
    cluster.wait_serving(1).await;
    wait_for_leader(&cluster, 1).await;
    let logs = cluster.members[0].log() + &cluster.members[2].log();
    assert!(logs.contains("handing over leadership to a member with a higher priority"));
}

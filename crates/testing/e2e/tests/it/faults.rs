//! Failures of members under load.

use e2e::{Cluster, Writer};
use std::time::Duration;

/// Catches acknowledged writes of a single member that are not on its disk (etcd#14370).
#[tokio::test(flavor = "multi_thread")]
async fn killed_single_member_loses_no_acknowledged_write() {
    let mut cluster = Cluster::start(1).await;
    let writer = Writer::start(&cluster.endpoints(), "one", 4);
    for _ in 0..20 {
        writer.progress(50).await;
        cluster.members[0].kill();
        cluster.members[0].start();
        cluster.wait_serving(0).await;
    }
    writer.finish_and_check(&cluster.endpoints(), "one").await;
}

/// Catches a paused leader that is not replaced because its connections stay open, and stale reads after it resumes
/// (etcd#20418).
#[tokio::test(flavor = "multi_thread")]
async fn paused_leader_is_replaced_and_serves_no_stale_read() {
    let mut cluster = Cluster::start(3).await;
    let old = cluster.leader().await;
    let mut client_of_old = cluster.client_of(old).await;
    client_of_old
        .put("key", "old", None)
        .await
        .expect("a healthy cluster takes writes");

    cluster.members[old].pause();
    let others: Vec<usize> = (0..3).filter(|member| *member != old).collect();
    e2e::eventually(Duration::from_secs(10), || async {
        let mut client = cluster.client_of(others[0]).await;
        client.put("key", "new", None).await?;
        Ok(())
    })
    .await;
    cluster.members[old].resume();

    let value = e2e::eventually(Duration::from_secs(10), async || {
        let response = client_of_old.clone().get("key", None).await?;
        Ok(response.kvs()[0].value().to_vec())
    })
    .await;
    assert_eq!(value, b"new");
}

/// Catches a leader that shuts down without transferring its leadership.
#[tokio::test(flavor = "multi_thread")]
async fn stopping_leader_transfers_leadership() {
    let mut cluster = Cluster::start(3).await;
    let old = cluster.leader().await;
    let term = cluster.status(old).await.expect("a status").raft_term();
    cluster.members[old].stop().await;
    let new = cluster.leader().await;
    let new_term = cluster.status(new).await.expect("a status").raft_term();
    assert_eq!(
        new_term,
        term + 1,
        "one transfer, not an election after a timeout"
    );
}

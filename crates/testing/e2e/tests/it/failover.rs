//! Requests at the other members while the leader fails.

use e2e::Cluster;
use etcd_client::Client;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Writes, reads and renews until `stop`. The version of the key shows that each write was applied once.
async fn work(mut client: Client, key: String, stop: Arc<AtomicBool>) -> anyhow::Result<()> {
    let lease = client.lease_grant(600, None).await?.id();
    let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await?;
    for version in 1.. {
        let is_last = stop.load(Relaxed);
        client.put(&*key, "", None).await?;
        let found = client.get(&*key, None).await?.kvs()[0].version();
        anyhow::ensure!(found == version, "{key} has version {found} after {version} puts");
        keeper.keep_alive().await?;
        let ttl = renewals.message().await?.map(|renewal| renewal.ttl());
        anyhow::ensure!(ttl == Some(600), "a renewal returned {ttl:?}");
        if is_last {
            break;
        }
    }
    Ok(())
}

/// Catches requests that are lost with the leader, and writes that are repeated although they have survived it.
#[tokio::test(flavor = "multi_thread")]
async fn no_request_at_other_members_fails_with_the_leader() {
    let mut cluster = Cluster::start(3).await;
    for is_killed in [true, false] {
        let leader = cluster.leader().await;
        let stop = Arc::new(AtomicBool::new(false));
        let mut clients = Vec::new();
        for number in 0..8 {
            let client = cluster.client_of((leader + 1 + number % 2) % 3).await;
            let key = format!("{is_killed}/{number}");
            clients.push(tokio::spawn(work(client, key, stop.clone())));
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
        match is_killed {
            true => cluster.members[leader].kill(),
            false => cluster.members[leader].pause(),
        }
        stop.store(true, Relaxed);
        for client in clients {
            client.await.expect("no panic").expect("no request fails");
        }
        match is_killed {
            true => cluster.members[leader].start(),
            false => cluster.members[leader].resume(),
        }
        cluster.wait_serving(leader).await;
    }
    cluster.assert_same_hash().await;
}

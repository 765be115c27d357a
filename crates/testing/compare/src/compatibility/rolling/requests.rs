//! Requests that every member must serve, whichever version leads.

use crate::compatibility::TIMEOUT;
use anyhow::{Context, Result, ensure};
use e2e::{Cluster, eventually};
use etcd_client::{AlarmAction, AlarmType, Client, LeaseTimeToLiveOptions, LockOptions, PutOptions};
use std::time::Duration;

const TTL: i64 = 600;

/// Checks each member. A request can fail during an election, so each check is repeated until it succeeds as a whole.
pub(super) async fn check_all(cluster: &Cluster) -> Result<()> {
    let mut leases = Vec::new();
    for member in 0..cluster.members.len() {
        let client = cluster.client_of(member).await;
        let other = cluster.client_of((member + 1) % cluster.members.len()).await;
        let lease = eventually(TIMEOUT, async || {
            Ok(client.clone().lease_grant(TTL, None).await?.id())
        })
        .await;
        eventually(TIMEOUT, async || {
            let checked = write_watch_and_lock(client.clone(), other.clone(), lease).await;
            checked.with_context(|| format!("member {member}"))
        })
        .await;
        leases.push((client, lease));
    }
    for (member, (client, lease)) in leases.into_iter().enumerate() {
        eventually(TIMEOUT, async || {
            renew(client.clone(), lease)
                .await
                .with_context(|| format!("renewal through member {member}"))
        })
        .await;
    }
    let client = cluster.client().await;
    let alarms = eventually(TIMEOUT, async || {
        Ok(client
            .clone()
            .alarm(AlarmAction::Get, AlarmType::None, None)
            .await?)
    })
    .await;
    ensure!(alarms.alarms().is_empty(), "a member has raised an alarm");
    cluster.assert_same_hash().await;
    Ok(())
}

async fn write_watch_and_lock(mut client: Client, mut other: Client, lease: i64) -> Result<()> {
    let key = format!("checked/{lease:x}");
    let mut watch = client.watch(key.clone(), None).await?;
    ensure!(
        watch.message().await?.is_some_and(|response| response.created()),
        "the watch was not created"
    );
    // Large enough to be stored apart from its key.
    let value = format!("{lease:x}").repeat(300);
    let put = other
        .put(
            key.clone(),
            value.clone(),
            Some(PutOptions::new().with_lease(lease)),
        )
        .await?;
    let revision = put.header().context("a header")?.revision();
    let read = client.get(key.clone(), None).await?;
    let kv = read
        .kvs()
        .first()
        .context("a read does not return an acknowledged write")?;
    ensure!(
        kv.mod_revision() >= revision && kv.value() == value.as_bytes(),
        "a read returns an old value"
    );
    let events = watch.message().await?.context("the watch ended")?;
    let event = events
        .events()
        .first()
        .and_then(|event| event.kv())
        .context("an event")?;
    ensure!(event.value() == value.as_bytes(), "an event has another value");
    let attached = client
        .lease_time_to_live(lease, Some(LeaseTimeToLiveOptions::new().with_keys()))
        .await?;
    ensure!(
        attached.keys().contains(&key.clone().into_bytes()),
        "the lease does not have its key"
    );
    let lock = client
        .lock(format!("{key}-lock"), Some(LockOptions::new().with_lease(lease)))
        .await?;
    other.unlock(lock.key()).await?;
    Ok(())
}

/// Checks that a renewal extends the lease at the leader.
async fn renew(mut client: Client, lease: i64) -> Result<()> {
    let before = loop {
        match client.lease_time_to_live(lease, None).await?.ttl() {
            ttl if ttl < TTL - 1 => break ttl,
            _ => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    };
    client.lease_keep_alive(lease).await?;
    let after = client.lease_time_to_live(lease, None).await?.ttl();
    ensure!(
        after > before,
        "{before} s were left before, and {after} s afterwards"
    );
    Ok(())
}

/// Makes at least `count` log entries through a member.
pub(super) async fn write_many(cluster: &Cluster, member: usize, count: u64) {
    let client = cluster.client_of(member).await;
    for n in 0..count {
        // Up to 4 kB, so that the snapshot has values in each of the ways in which a store keeps them.
        let value = "v".repeat(n as usize * 20);
        eventually(TIMEOUT, async || {
            Ok(client
                .clone()
                .put(format!("many/{n}"), value.clone(), None)
                .await?)
        })
        .await;
    }
}

//! Clients that run during the whole upgrade: writers, a watch, holders of a lock, and renewed leases.

use crate::compatibility::TIMEOUT;
use anyhow::{Context, Result, ensure};
use e2e::{Acknowledged, Cluster, ResumingWatch, connect, eventually};
use etcd_client::{Client, GetOptions, LockOptions, PutOptions};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;

/// Shorter than an upgrade, and longer than a restart on a busy machine.
const TTL: i64 = 20;
/// Leaves processor time for the members.
const PAUSE: Duration = Duration::from_millis(100);
const PREFIX: &str = "written/";

/// Results of the clients so far.
#[derive(Default)]
struct Results {
    writes: Acknowledged,
    renewals: u64,
    locks: u64,
    /// The client that holds the lock.
    holder: Option<usize>,
    faults: Vec<String>,
}

type Shared = Arc<Mutex<Results>>;

pub(super) struct Workload {
    results: Shared,
    watch: ResumingWatch,
    leases: Vec<i64>,
    tasks: JoinSet<()>,
}

impl Workload {
    /// Starts one client of each kind for each member.
    pub(super) async fn start(cluster: &Cluster) -> Workload {
        let (results, mut tasks, mut leases) = (Shared::default(), JoinSet::new(), Vec::new());
        for member in 0..cluster.members.len() {
            let client = cluster.client_of(member).await;
            let lease = eventually(TIMEOUT, async || {
                let lease = client.clone().lease_grant(TTL, None).await?.id();
                let options = PutOptions::new().with_lease(lease);
                client
                    .clone()
                    .put(format!("renewed/{member}"), "", Some(options))
                    .await?;
                Ok(lease)
            })
            .await;
            leases.push(lease);
            let mut endpoints = cluster.endpoints();
            endpoints.rotate_left(member);
            tasks.spawn(write(client, member, results.clone()));
            tasks.spawn(renew(endpoints.clone(), lease, results.clone()));
            tasks.spawn(lock(endpoints, member, results.clone()));
        }
        Workload {
            results,
            watch: ResumingWatch::start(cluster.endpoints(), PREFIX),
            leases,
            tasks,
        }
    }

    /// Waits until each kind of client has succeeded again. Fails if a client has seen a fault.
    pub(super) async fn progress(&self) -> Result<()> {
        let counts = || {
            with(&self.results, |results| {
                [results.writes.len() as u64, results.renewals, results.locks]
            })
        };
        let faults = || with(&self.results, |results| results.faults.clone());
        let before = counts();
        eventually(TIMEOUT, async || {
            let advanced = counts()
                .into_iter()
                .zip(before)
                .all(|(now, before)| now >= before + 3);
            ensure!(
                advanced || !faults().is_empty(),
                "writes, renewals and locks: {before:?}, then {:?}",
                counts()
            );
            Ok(())
        })
        .await;
        ensure!(faults().is_empty(), "{}", faults().join("\n"));
        Ok(())
    }

    /// Stops the clients, and checks that nothing was lost. Returns a summary.
    pub(super) async fn finish(mut self, cluster: &Cluster) -> Result<String> {
        let client = cluster.client().await;
        let read = async |prefix| {
            let options = || Some(GetOptions::new().with_prefix());
            eventually(TIMEOUT, async || {
                Ok(client.clone().get(prefix, options()).await?)
            })
            .await
        };
        let leases: Vec<i64> = read("renewed/").await.kvs().iter().map(|kv| kv.lease()).collect();
        ensure!(leases == self.leases, "the key of a renewed lease is lost");
        self.tasks.shutdown().await;
        let results = with(&self.results, std::mem::take);
        ensure!(results.faults.is_empty(), "{}", results.faults.join("\n"));
        let stored = read(PREFIX).await;
        let stored = stored
            .kvs()
            .iter()
            .map(|kv| (String::from_utf8_lossy(kv.key()).into_owned(), kv.mod_revision()));
        let stored: Acknowledged = stored.collect();
        for (key, revision) in &results.writes {
            ensure!(
                stored.get(key) == Some(revision),
                "the acknowledged write of {key} is lost"
            );
        }
        self.watch.finish_and_check(&results.writes).await;
        let Results {
            writes,
            renewals,
            locks,
            ..
        } = results;
        Ok(format!(
            "{} writes are stored and were watched, {renewals} renewals, {locks} locks",
            writes.len()
        ))
    }
}

fn with<T>(results: &Shared, change: impl FnOnce(&mut Results) -> T) -> T {
    change(&mut results.lock().expect("no panic while it was held"))
}

async fn write(mut client: Client, number: usize, results: Shared) {
    for n in 0..u64::MAX {
        let key = format!("{PREFIX}{number}/{n:06}");
        if let Ok(response) = client.put(key.clone(), "v".repeat(100), None).await {
            let revision = response.header().map_or(0, |header| header.revision());
            with(&results, |results| results.writes.insert(key, revision));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Renews a lease over one stream. Changes to the next member when the stream fails.
async fn renew(endpoints: Vec<String>, lease: i64, results: Shared) {
    for endpoint in endpoints.iter().cycle() {
        let mut client = connect(std::slice::from_ref(endpoint)).await;
        let renewing = async {
            let (mut keeper, mut responses) = client.lease_keep_alive(lease).await?;
            loop {
                keeper.keep_alive().await?;
                if responses.message().await?.context("the stream ended")?.ttl() <= 0 {
                    return anyhow::Ok(());
                }
                with(&results, |results| results.renewals += 1);
                tokio::time::sleep(2 * PAUSE).await;
            }
        };
        match renewing.await {
            Err(error) if !error.to_string().contains("lease not found") => tokio::time::sleep(PAUSE).await,
            _ => {
                return with(&results, |results| {
                    results
                        .faults
                        .push(format!("the renewed lease {lease:x} expired"))
                });
            }
        }
    }
}

/// Takes and releases the lock through each member in turn.
async fn lock(endpoints: Vec<String>, number: usize, results: Shared) {
    let any = connect(&endpoints).await;
    for endpoint in endpoints.iter().cycle() {
        tokio::time::sleep(PAUSE).await;
        let mut client = connect(std::slice::from_ref(endpoint)).await;
        // A new lease each time. The member deletes the key of a failed call, which could release a later lock.
        let Ok(lease) = client.lease_grant(100 * TTL, None).await.map(|lease| lease.id()) else {
            continue;
        };
        if let Ok(lock) = client
            .lock("lock", Some(LockOptions::new().with_lease(lease)))
            .await
        {
            with(&results, |results| {
                results.locks += 1;
                if let Some(other) = results.holder.replace(number) {
                    results
                        .faults
                        .push(format!("clients {other} and {number} hold the lock"));
                }
            });
            tokio::time::sleep(PAUSE).await;
            with(&results, |results| results.holder = None);
            // If this fails, the revocation releases the lock.
            let _ = client.unlock(lock.key()).await;
        }
        while any
            .clone()
            .lease_revoke(lease)
            .await
            .is_err_and(|error| !error.to_string().contains("lease not found"))
        {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

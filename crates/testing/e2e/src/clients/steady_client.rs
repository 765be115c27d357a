//! Client that measures how long a cluster does not accept writes while its members change.

use super::writer::stored;
use crate::cluster::connect;
use etcd_client::Client;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Timeout for a write, after which the client tries another member.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between writes.
const PAUSE: Duration = Duration::from_millis(20);

/// Writes one key after the other. After an error it continues with the next member, as etcd's own client does.
pub struct SteadyClient {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    task: JoinHandle<Gaps>,
}

/// Result of a steady client.
#[derive(Debug, Default)]
pub struct Gaps {
    /// Acknowledged keys with their revisions.
    pub acknowledged: BTreeMap<String, i64>,
    /// Failed writes with their errors.
    pub failures: Vec<String>,
    /// Longest time between two acknowledged writes.
    pub longest: Duration,
}

impl SteadyClient {
    /// Starts the client. The endpoints may change their program, but not their address.
    pub async fn start(endpoints: Vec<String>, prefix: &'static str) -> SteadyClient {
        let (stop, acknowledged) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let task = tokio::spawn(write(endpoints, prefix, stop.clone(), acknowledged.clone()));
        let client = SteadyClient {
            stop,
            acknowledged,
            task,
        };
        client.progress().await;
        client
    }

    /// Waits for some further acknowledged writes.
    pub async fn progress(&self) {
        let goal = self.acknowledged.load(Ordering::Relaxed) + 10;
        crate::eventually(crate::cluster::TIMEOUT, || async {
            let now = self.acknowledged.load(Ordering::Relaxed);
            anyhow::ensure!(now >= goal, "{now} of {goal} writes acknowledged");
            Ok(())
        })
        .await;
    }

    /// Stops the client, and checks that `endpoint` has every acknowledged write at its revision.
    pub async fn finish(self, endpoint: String, prefix: &str) -> Gaps {
        self.stop.store(true, Ordering::Relaxed);
        let gaps = self.task.await.expect("the client does not panic");
        let stored = crate::eventually(crate::cluster::TIMEOUT, || async {
            stored(
                &mut connect(std::slice::from_ref(&endpoint)).await,
                &format!("{prefix}/"),
            )
            .await
        })
        .await;
        let lost = gaps
            .acknowledged
            .iter()
            .find(|(key, revision)| stored.get(*key) != Some(revision));
        assert_eq!(lost, None, "an acknowledged write is lost");
        gaps
    }
}

async fn write(
    endpoints: Vec<String>,
    prefix: &'static str,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
) -> Gaps {
    let mut clients: Vec<Client> = Vec::new();
    for endpoint in &endpoints {
        clients.push(connect(std::slice::from_ref(endpoint)).await);
    }
    let (mut gaps, mut at, mut last) = (Gaps::default(), 0, Instant::now());
    for number in 0u64.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("{prefix}/{number:08}");
        let put = clients[at].put(key.clone(), number.to_string(), None);
        match tokio::time::timeout(WRITE_TIMEOUT, put).await {
            Ok(Ok(response)) => {
                let revision = response.header().map_or(0, |header| header.revision());
                gaps.acknowledged.insert(key, revision);
                gaps.longest = gaps.longest.max(last.elapsed());
                last = Instant::now();
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            failed => {
                let error = failed.map_or_else(|_| "timed out".to_owned(), |error| format!("{error:?}"));
                gaps.failures.push(format!("{}: {error:.200}", endpoints[at]));
                at = (at + 1) % clients.len();
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    gaps
}

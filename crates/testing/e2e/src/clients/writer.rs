//! Client that writes continuously and records the acknowledged writes.

use crate::cluster::connect;
use etcd_client::Client;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Writes `prefix/N` = N for N = 0, 1, …, each key once, over several connections. After an error, the key is not
/// reused.
pub struct Writer {
    stop: Arc<AtomicBool>,
    /// Pause of each client between two writes, in milliseconds.
    pause: Arc<AtomicU64>,
    acknowledged: Arc<AtomicU64>,
    /// Time of the last response, in nanoseconds of the kernel's monotonic clock.
    last: Arc<AtomicU64>,
    tasks: Vec<JoinHandle<BTreeMap<String, i64>>>,
}

/// Acknowledged keys with their revisions.
pub type Acknowledged = BTreeMap<String, i64>;

impl Writer {
    /// Starts `clients` writers, distributed over the endpoints.
    pub fn start(endpoints: &[String], prefix: &str, clients: usize) -> Writer {
        let stop = Arc::new(AtomicBool::new(false));
        let pause = Arc::new(AtomicU64::new(0));
        let acknowledged = Arc::new(AtomicU64::new(0));
        let last = Arc::new(AtomicU64::new(0));
        let tasks = (0..clients)
            .map(|client| {
                let endpoint = endpoints[client % endpoints.len()].clone();
                let prefix = format!("{prefix}/{client}");
                tokio::spawn(write(
                    endpoint,
                    prefix,
                    stop.clone(),
                    pause.clone(),
                    acknowledged.clone(),
                    last.clone(),
                ))
            })
            .collect();
        Writer {
            stop,
            pause,
            acknowledged,
            last,
            tasks,
        }
    }

    /// Sets the pause of each client between two writes. It also applies to a pause that has begun.
    pub fn set_pause(&self, pause: Duration) {
        self.pause.store(pause.as_millis() as u64, Ordering::Relaxed);
    }

    /// Returns the number of acknowledged writes so far.
    pub fn count(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Returns the time of the last response in nanoseconds of the kernel's monotonic clock; 0 if there was none.
    pub fn last_response(&self) -> u64 {
        self.last.load(Ordering::Relaxed)
    }

    /// Waits for this many further acknowledged writes.
    pub async fn progress(&self, more: u64) {
        let goal = self.count() + more;
        // Each step has its own timeout, so that a slow machine is not taken for a cluster that hangs.
        while self.count() < goal {
            let step = goal.min(self.count() + 100);
            crate::eventually(crate::cluster::TIMEOUT, || async {
                anyhow::ensure!(
                    self.count() >= step,
                    "{} of {goal} writes acknowledged",
                    self.count()
                );
                Ok(())
            })
            .await;
        }
    }

    /// Stops writing. Returns all acknowledged writes.
    pub async fn finish(self) -> Acknowledged {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = BTreeMap::new();
        for task in self.tasks {
            all.extend(task.await.expect("a writer does not panic"));
        }
        all
    }
}

async fn write(
    endpoint: String,
    prefix: String,
    stop: Arc<AtomicBool>,
    pause: Arc<AtomicU64>,
    acknowledged: Arc<AtomicU64>,
    last: Arc<AtomicU64>,
) -> BTreeMap<String, i64> {
    let mut revisions = BTreeMap::new();
    let mut client = connect(std::slice::from_ref(&endpoint)).await;
    for n in 0u64.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let mut paused = 0;
        while paused < pause.load(Ordering::Relaxed) {
            tokio::time::sleep(Duration::from_millis(10)).await;
            paused += 10;
        }
        let key = format!("{prefix}/{n:08}");
        match client.put(key.clone(), n.to_string(), None).await {
            Ok(response) => {
                revisions.insert(key, response.header().map_or(0, |header| header.revision()));
                acknowledged.fetch_add(1, Ordering::Relaxed);
                let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
                last.store(
                    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64,
                    Ordering::Relaxed,
                );
            }
            // The member is down or has no leader; the next attempt may succeed.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    revisions
}

/// Keys per request. Larger responses would exceed the limit of gRPC clients.
const PAGE: i64 = 10_000;

/// Returns all keys under a prefix, which ends with a slash, with their revisions.
pub(crate) async fn stored(client: &mut Client, prefix: &str) -> anyhow::Result<BTreeMap<String, i64>> {
    // In ASCII, `0` follows the slash.
    let end = format!("{}0", prefix.trim_end_matches('/'));
    let mut all = BTreeMap::new();
    let mut from = prefix.to_owned();
    loop {
        let options = etcd_client::GetOptions::new().with_range(end.clone());
        let response = client
            .get(from, Some(options.with_keys_only().with_limit(PAGE)))
            .await?;
        all.extend(
            response
                .kvs()
                .iter()
                .map(|kv| (String::from_utf8_lossy(kv.key()).into_owned(), kv.mod_revision())),
        );
        match all.last_key_value() {
            Some((last, _)) if response.more() => from = format!("{last}\0"),
            _ => return Ok(all),
        }
    }
}

impl Writer {
    /// Stops writing, then checks that the store has every acknowledged write at its revision.
    pub async fn finish_and_check(self, endpoints: &[String], prefix: &str) -> Acknowledged {
        let revisions = self.finish().await;
        let stored = crate::eventually(crate::cluster::TIMEOUT, || async {
            stored(&mut connect(endpoints).await, &format!("{prefix}/")).await
        })
        .await;
        let lost: Vec<_> = revisions
            .iter()
            .filter(|(key, revision)| stored.get(*key) != Some(revision))
            .collect();
        assert!(
            lost.is_empty(),
            "{} of {} acknowledged writes are lost, first {:?}",
            lost.len(),
            revisions.len(),
            lost[0]
        );
        revisions
    }
}

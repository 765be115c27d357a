//! Watch that resumes after faults and checks its events.

use crate::cluster::connect;
use etcd_client::{EventType, WatchOptions};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::task::JoinHandle;

/// Watches a prefix from revision 2 on, through any reachable member. After a broken stream it resumes behind the last
/// revision received, like every etcd client.
pub struct ResumingWatch {
    seen: Arc<Mutex<Vec<(i64, String)>>>,
    last: Arc<AtomicI64>,
    task: JoinHandle<()>,
}

impl ResumingWatch {
    /// Starts to watch.
    pub fn start(endpoints: Vec<String>, prefix: &str) -> ResumingWatch {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let last = Arc::new(AtomicI64::new(1));
        let task = tokio::spawn(follow(endpoints, prefix.to_owned(), seen.clone(), last.clone()));
        ResumingWatch { seen, last, task }
    }

    /// Waits for the newest acknowledged revision. Then checks that every acknowledged write was received once, in
    /// order, and at its revision.
    pub async fn finish_and_check(self, acknowledged: &BTreeMap<String, i64>) {
        let goal = acknowledged.values().copied().max().unwrap_or_default();
        crate::eventually(crate::cluster::TIMEOUT, || async {
            let last = self.last.load(Ordering::Relaxed);
            anyhow::ensure!(last >= goal, "watch is at revision {last}, expected {goal}");
            Ok(())
        })
        .await;
        self.task.abort();
        let seen = self.seen.lock().expect("no panic while it was held");
        for pair in seen.windows(2) {
            assert!(
                pair[0].0 < pair[1].0,
                "events duplicated or out of order: {:?}, then {:?}",
                pair[0],
                pair[1]
            );
        }
        let by_key: BTreeMap<&str, i64> = seen
            .iter()
            .map(|(revision, key)| (key.as_str(), *revision))
            .collect();
        for (key, revision) in acknowledged {
            assert_eq!(by_key.get(key.as_str()), Some(revision), "the watch missed {key}");
        }
    }
}

async fn follow(
    endpoints: Vec<String>,
    prefix: String,
    seen: Arc<Mutex<Vec<(i64, String)>>>,
    last: Arc<AtomicI64>,
) {
    for endpoint in endpoints.iter().cycle() {
        let mut client = connect(std::slice::from_ref(endpoint)).await;
        let from = last.load(Ordering::Relaxed) + 1;
        let options = WatchOptions::new().with_prefix().with_start_revision(from);
        let Ok(mut stream) = client.watch(prefix.clone(), Some(options)).await else {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
            continue;
        };
        while let Ok(Some(response)) = stream.message().await {
            if response.canceled() {
                break;
            }
            let mut seen = seen.lock().expect("no panic while it was held");
            for event in response.events() {
                let Some(kv) = event.kv().filter(|_| event.event_type() == EventType::Put) else {
                    continue;
                };
                seen.push((kv.mod_revision(), String::from_utf8_lossy(kv.key()).into_owned()));
                last.store(kv.mod_revision(), Ordering::Relaxed);
            }
        }
    }
}

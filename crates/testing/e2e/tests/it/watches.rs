//! Watches under faults: killed members that recover from snapshots, compaction, slow readers, and connections that
//! break, stall or are slow.

use e2e::{Cluster, Setup, TcpProxy, WatcherConfig, Watchers, connect, eventually};
use etcd_client::{Compare, CompareOp, Txn, TxnOp, WatchFilterType};
use prerequisites::needs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Changes keys below `w/` in different ways. Every request creates a revision.
async fn change(endpoint: String, number: u64, stop: Arc<AtomicBool>, newest: Arc<AtomicI64>) {
    let client = connect(&[endpoint]).await;
    for n in 0u64.. {
        if stop.load(Relaxed) {
            return;
        }
        let mut client = client.clone();
        let key = |k: u64| format!("w/{}", (n.wrapping_mul(31) + k * 7 + number) % 40);
        let value = format!("{number}/{n}");
        let revision = match n % 5 {
            0 => {
                let ops =
                    (0..4).map(|k| TxnOp::put(format!("w/{number}/{}", (n + k) % 9), value.clone(), None));
                let txn = Txn::new().and_then(ops.collect::<Vec<_>>());
                client
                    .txn(txn)
                    .await
                    .ok()
                    .and_then(|response| Some(response.header()?.revision()))
            }
            // A delete without a match would not create a revision.
            1 => {
                let exists = Compare::version(key(1), CompareOp::Greater, 0);
                let txn = Txn::new()
                    .when([exists])
                    .and_then([TxnOp::delete(key(1), None)])
                    .or_else([TxnOp::put(key(1), value, None)]);
                client
                    .txn(txn)
                    .await
                    .ok()
                    .and_then(|response| Some(response.header()?.revision()))
            }
            k => client
                .put(key(k), value, None)
                .await
                .ok()
                .and_then(|response| Some(response.header()?.revision())),
        };
        match revision {
            Some(revision) => drop(newest.fetch_max(revision, Relaxed)),
            None => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Compacts continuously, keeping only the last `keep` revisions.
async fn compact(endpoints: Vec<String>, keep: i64, newest: Arc<AtomicI64>) {
    let client = connect(&endpoints).await;
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let _ = client.clone().compact(newest.load(Relaxed) - keep, None).await;
    }
}

fn watcher_configs() -> Vec<WatcherConfig> {
    let default = WatcherConfig::default();
    let slow = |millis| WatcherConfig {
        pause: Duration::from_millis(millis),
        ..default
    };
    let progress = WatcherConfig {
        progress: true,
        ..default
    };
    let prev_kv = WatcherConfig {
        prev_kv: true,
        ..default
    };
    let filtered = |filter| WatcherConfig {
        filter: Some(filter),
        progress: true,
        ..default
    };
    let kinds = [
        default,
        prev_kv,
        progress,
        WatcherConfig {
            progress: true,
            ..prev_kv
        },
        slow(5),
        slow(300),
        filtered(WatchFilterType::NoPut),
        filtered(WatchFilterType::NoDelete),
    ];
    // Three times, so that every kind watches through each member.
    [kinds, kinds, kinds].concat()
}

struct Changes {
    stop: Arc<AtomicBool>,
    newest: Arc<AtomicI64>,
    writers: Vec<JoinHandle<()>>,
    compactor: JoinHandle<()>,
}

impl Changes {
    fn start(cluster: &Cluster, keep: i64) -> Changes {
        let (stop, newest) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicI64::new(1)));
        let endpoints = cluster.endpoints();
        let writers = (0..6).map(|number| {
            let endpoint = endpoints[number as usize % endpoints.len()].clone();
            tokio::spawn(change(endpoint, number, stop.clone(), newest.clone()))
        });
        Changes {
            writers: writers.collect(),
            compactor: tokio::spawn(compact(endpoints.clone(), keep, newest.clone())),
            stop,
            newest,
        }
    }

    async fn progress(&self, more: i64) {
        let goal = self.newest.load(Relaxed) + more;
        eventually(Duration::from_secs(30), || async {
            anyhow::ensure!(self.newest.load(Relaxed) >= goal, "writes make no progress");
            Ok(())
        })
        .await;
    }

    /// Stops the writers and returns the current revision.
    async fn finish(self, cluster: &Cluster) -> i64 {
        self.stop.store(true, Relaxed);
        self.compactor.abort();
        for writer in self.writers {
            writer.await.expect("a writer does not panic");
        }
        cluster.assert_same_hash().await
    }
}

/// Catches events that are lost, duplicated, late or wrong when a stream restarts, or when a watcher switches between
/// stored history and events in memory.
#[needs(exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn watchers_receive_every_event_despite_faults() {
    let setup = Setup::default()
        .flag("--snapshot-count=100")
        .flag("--snapshot-catchup-entries=10")
        .flag("--watch-progress-notify-interval=200ms");
    let mut cluster = setup.start(3).await;
    let mut proxies = Vec::new();
    for member in &cluster.members {
        proxies.push(TcpProxy::start(member.client_port).await);
    }
    let endpoints: Vec<String> = proxies
        .iter()
        .map(|proxy| format!("http://127.0.0.1:{}", proxy.port))
        .collect();
    let changes = Changes::start(&cluster, 3000);
    let watchers = Watchers::start(&endpoints, "w/", &watcher_configs(), 2);
    for round in 0..3 {
        let member = round % 3;
        changes.progress(150).await;
        proxies[member].cut();
        proxies[(member + 1) % 3].stall(true);
        proxies[(member + 2) % 3].delay(Duration::from_millis(20));
        changes.progress(100).await;
        // By the time the member restarts, the leader's log no longer has the entries that it missed.
        cluster.members[member].kill();
        changes.progress(250).await;
        cluster.members[member].start();
        cluster.wait_serving(member).await;
        proxies[(member + 1) % 3].stall(false);
        proxies[(member + 2) % 3].delay(Duration::ZERO);
    }
    let newest = changes.finish(&cluster).await;
    let report = watchers.finish_and_check(newest).await;
    println!("{report:?}");
    assert!(
        report.revisions as i64 >= newest - 1,
        "{report:?}: some revisions up to {newest} were not received"
    );
}

/// Catches watchers that are not notified of a compaction, or do not resume after it.
#[needs(exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn watchers_resume_after_compaction() {
    let cluster = Setup::default()
        .flag("--watch-progress-notify-interval=200ms")
        .start(3)
        .await;
    let proxy = TcpProxy::start(cluster.members[1].client_port).await;
    let changes = Changes::start(&cluster, 30);
    let endpoints = [proxy_url(&proxy)];
    changes.progress(300).await;
    let watchers = Watchers::start(&endpoints, "w/", &watcher_configs(), 2);
    for _ in 0..5 {
        changes.progress(100).await;
        proxy.stall(true);
        changes.progress(300).await;
        proxy.stall(false);
        proxy.cut();
    }
    let newest = changes.finish(&cluster).await;
    let report = watchers.finish_and_check(newest).await;
    println!("{report:?}");
    assert!(
        report.compacted > 0,
        "{report:?}: no watch was cancelled by compaction"
    );
}

fn proxy_url(proxy: &TcpProxy) -> String {
    format!("http://127.0.0.1:{}", proxy.port)
}

//! Generated traffic with a low, steady rate and a bounded size on disk.

use rpc_client::pb::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, WatchCreateRequest,
};
use rpc_client::{Client, Session, kv};
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// Prefix of all keys of the traffic.
pub(crate) const PREFIX: &str = "load/";
const KEYS: u32 = 1000;
const VALUE_BYTES: usize = 256;
/// Number of concurrent requests of each kind.
const WORKERS: u32 = 4;
const PUTS_PER_SECOND: u32 = 100;
const GETS_PER_SECOND: u32 = 200;
const WATCHES: u32 = 3;
const LEASES: u32 = 10;
const LEASE_SECONDS: i64 = 10;
/// Pause after a failed request, for example without a leader.
const PAUSE: Duration = Duration::from_millis(100);
/// Number of seconds over which rates are averaged.
const WINDOW: usize = 10;
/// Age at which revisions are compacted, so that the traffic does not fill the disk.
const HISTORY_MINUTES: usize = 10;

/// Traffic that runs until this value is dropped.
pub(crate) struct Load {
    counts: Arc<Counts>,
    client: Client,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Counts {
    puts: AtomicU64,
    gets: AtomicU64,
    events: AtomicU64,
    leases: AtomicU64,
    errors: AtomicU64,
    /// Puts, gets, events and errors at each of the last seconds.
    seconds: Mutex<VecDeque<(Instant, [u64; 4])>>,
}

impl Load {
    /// Starts the traffic. Must be called within a runtime.
    pub(crate) fn start(client: Client) -> Load {
        let counts = Arc::new(Counts::default());
        let mut tasks = JoinSet::new();
        for _ in 0..WORKERS {
            tasks.spawn(put(client.clone(), counts.clone()));
            tasks.spawn(get(client.clone(), counts.clone()));
        }
        for _ in 0..WATCHES {
            tasks.spawn(watch(client.clone(), counts.clone()));
        }
        for number in 0..LEASES {
            tasks.spawn(hold_lease(client.clone(), counts.clone(), number));
        }
        tasks.spawn(compact(client.clone()));
        tasks.spawn(sample(counts.clone()));
        Load {
            counts,
            client,
            tasks,
        }
    }

    /// Stops the traffic and deletes its keys.
    pub(crate) async fn stop(mut self) -> rpc_client::Result<()> {
        self.tasks.shutdown().await;
        let request = DeleteRangeRequest {
            key: PREFIX.into(),
            range_end: kv::prefix_end(PREFIX.as_bytes()),
            ..Default::default()
        };
        self.client.delete_range(request).await.map(|_| ())
    }
}

/// Formats the current rates in one line.
impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let now = self.counts.now();
        let seconds = self
            .counts
            .seconds
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner());
        let (since, before) = seconds.front().copied().unwrap_or((Instant::now(), now));
        let elapsed = since.elapsed().as_secs_f64().max(0.1);
        let rate = |index: usize| (now[index] - before[index]) as f64 / elapsed;
        write!(
            f,
            "{:.0} puts/s, {:.0} gets/s, {:.0} watch events/s, {} leases; {} failed requests in {elapsed:.0} s",
            rate(0),
            rate(1),
            rate(2),
            self.counts.leases.load(Ordering::Relaxed),
            now[3] - before[3],
        )
    }
}

impl Counts {
    fn now(&self) -> [u64; 4] {
        [&self.puts, &self.gets, &self.events, &self.errors].map(|count| count.load(Ordering::Relaxed))
    }

    /// Counts a success under `kind`. Counts an error as such, and then pauses.
    async fn add<T>(&self, kind: &AtomicU64, result: rpc_client::Result<T>) {
        match result {
            Ok(_) => _ = kind.fetch_add(1, Ordering::Relaxed),
            Err(_) => {
                self.errors.fetch_add(1, Ordering::Relaxed);
                sleep(PAUSE).await;
            }
        }
    }
}

fn key() -> String {
    format!("{PREFIX}{:04}", rand::random_range(0..KEYS))
}

fn ticks(per_second: u32) -> tokio::time::Interval {
    let mut ticks = interval(Duration::from_secs(1) * WORKERS / per_second);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

async fn put(client: Client, counts: Arc<Counts>) {
    let mut ticks = ticks(PUTS_PER_SECOND);
    loop {
        ticks.tick().await;
        let value: String = (0..VALUE_BYTES).map(|_| rand::random_range('a'..='z')).collect();
        let request = PutRequest {
            key: key().into(),
            value: value.into(),
            ..Default::default()
        };
        counts.add(&counts.puts, client.put(request).await).await;
    }
}

async fn get(client: Client, counts: Arc<Counts>) {
    let mut ticks = ticks(GETS_PER_SECOND);
    loop {
        ticks.tick().await;
        let request = RangeRequest {
            key: key().into(),
            ..Default::default()
        };
        counts.add(&counts.gets, client.range(request).await).await;
    }
}

async fn watch(client: Client, counts: Arc<Counts>) {
    let request = WatchCreateRequest {
        key: PREFIX.into(),
        range_end: kv::prefix_end(PREFIX.as_bytes()),
        ..Default::default()
    };
    loop {
        let mut watcher = client.watch(request.clone());
        while let Ok(response) = watcher.next().await {
            counts
                .events
                .fetch_add(response.events.len() as u64, Ordering::Relaxed);
        }
        sleep(PAUSE).await;
    }
}

/// Registers a service repeatedly: a lease with a key, kept alive for a while, then revoked.
async fn hold_lease(client: Client, counts: Arc<Counts>, number: u32) {
    loop {
        let session = match Session::begin(&client, LEASE_SECONDS).await {
            Ok(session) => session,
            Err(error) => {
                counts.add::<()>(&counts.leases, Err(error)).await;
                continue;
            }
        };
        let request = PutRequest {
            key: format!("{PREFIX}services/{number}").into(),
            value: "up".into(),
            lease: session.lease(),
            ..Default::default()
        };
        counts.add(&counts.puts, client.put(request).await).await;
        counts.leases.fetch_add(1, Ordering::Relaxed);
        tokio::select! {
            () = session.expired() => {}
            () = sleep(Duration::from_secs(rand::random_range(10..60))) => {}
        }
        counts.leases.fetch_sub(1, Ordering::Relaxed);
        _ = session.close().await;
    }
}

async fn compact(client: Client) {
    let mut minutes = interval(Duration::from_secs(60));
    let mut revisions = VecDeque::new();
    loop {
        minutes.tick().await;
        let request = RangeRequest {
            key: PREFIX.into(),
            ..Default::default()
        };
        let Ok(response) = client.range(request).await else {
            continue;
        };
        revisions.push_back(response.header.map_or(0, |header| header.revision));
        if revisions.len() > HISTORY_MINUTES
            && let Some(revision) = revisions.pop_front()
        {
            let request = CompactionRequest {
                revision,
                ..Default::default()
            };
            // Fails if the user has compacted further.
            _ = client.compact(request).await;
        }
    }
}

async fn sample(counts: Arc<Counts>) {
    let mut ticks = interval(Duration::from_secs(1));
    loop {
        ticks.tick().await;
        let now = (Instant::now(), counts.now());
        let mut seconds = counts
            .seconds
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner());
        seconds.push_back(now);
        if seconds.len() > WINDOW {
            seconds.pop_front();
        }
    }
}

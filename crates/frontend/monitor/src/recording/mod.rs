//! Feeds the timeline of the console with what this member observes.

use super::saved_authors::SavedAuthors;
use super::{revision_times, status};
use crate::shared::Shared;
use crate::shared::metrics::gather_used;
use crate::shared::recorded::{EventsFile, Gauges, time_ms};
use console::pb::cluster_event::Kind;
use console::pb::{ClientLoad, ClusterEvent};
use mvcc::Read;
use std::sync::Arc;
use std::time::Duration;
use timeline::ClusterState;
use tokio::sync::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

/// Time between looks at this member's own state, which cost microseconds.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// Time between samples, for which all members are asked.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// Time between readings of this member's metrics. Shorter, so that no sample finds the same reading as the one before.
const METRICS_INTERVAL: Duration = Duration::from_secs(9);
/// Number of clients that are shown.
const CLIENTS_MAX: usize = 10;
/// Time for which a start or a stop waits for the file of events, whose disk can hang.
const FILE_TIMEOUT: Duration = Duration::from_secs(1);

/// Records the timeline, and keeps its events in a file.
#[derive(Clone)]
pub(crate) struct Recording {
    shared: Arc<Shared>,
    /// `None` until the file has been read: an earlier write would lose its events.
    file: Arc<Mutex<Option<EventsFile>>>,
    authors: SavedAuthors,
}

impl Recording {
    pub fn new(shared: &Arc<Shared>) -> Recording {
        Recording {
            shared: Arc::clone(shared),
            file: Arc::default(),
            authors: SavedAuthors::new(shared),
        }
    }

    /// Records until it is dropped.
    pub async fn run(self) {
        let shared = &self.shared;
        if !shared.options.console.enabled {
            return observe_member(shared).await;
        }
        let (loaded, has_loaded) = tokio::sync::oneshot::channel();
        let keep = async {
            self.load().await;
            let _ = loaded.send(());
            let mut ticks = interval(shared, TICK);
            loop {
                ticks.tick().await;
                self.save().await;
            }
        };
        let cluster = async {
            let _ = tokio::time::timeout(FILE_TIMEOUT, has_loaded).await;
            observe_cluster(shared).await;
        };
        // Separate, because a disk that hangs can block the file and the metrics.
        tokio::join!(
            cluster,
            revision_times::observe(shared),
            observe_member(shared),
            keep,
            self.authors.run()
        );
    }

    /// Saves the last events, such as the reason for a repair. Call after [`run`](Self::run) has been dropped.
    pub async fn finish(self) {
        if self.shared.options.console.enabled {
            let own = self.shared.node.member_id().0;
            self.shared.recorder.0.lock().take_logged(own);
            revision_times::finish(&self.shared);
            let _ = tokio::time::timeout(
                FILE_TIMEOUT,
                futures::future::join(self.save(), self.authors.save()),
            )
            .await;
        }
    }

    async fn load(&self) {
        let file = EventsFile::new(&self.shared.options.console.data_dir);
        let Ok((earlier, file)) = tokio::task::spawn_blocking(move || (file.load(), file)).await else {
            return;
        };
        for event in earlier.all() {
            self.shared.recorder.0.lock().events.add(event.clone());
        }
        *self.file.lock().await = Some(file);
    }

    async fn save(&self) {
        let mut file = Arc::clone(&self.file).lock_owned().await;
        let contents = self.shared.recorder.0.lock().events.to_file();
        if file.as_ref().is_some_and(|file| !file.has(&contents)) {
            let _ = tokio::task::spawn_blocking(move || file.as_mut().map(|file| file.save(contents))).await;
        }
    }
}

/// Returns a timer that counts from the start of the gateway, so that all timers here share their wake-ups.
pub(super) fn interval(shared: &Shared, period: Duration) -> tokio::time::Interval {
    let mut interval = tokio::time::interval_at(Instant::from_std(shared.started), period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
    interval
}

async fn observe_cluster(shared: &Shared) {
    let (mut ticks, mut samples) = (interval(shared, TICK), interval(shared, SAMPLE_INTERVAL));
    loop {
        let is_sample = tokio::select! {
            _ = ticks.tick() => false,
            _ = samples.tick() => true,
        };
        if observe(shared) || is_sample {
            let time_ms = time_ms();
            let members = status::members(shared, false).await;
            let recorded = &mut *shared.recorder.0.lock();
            recorded.changes.polled(time_ms, &members, &mut recorded.events);
            if is_sample {
                recorded.series.record(time_ms, &members);
                recorded.member_series.record(time_ms, &members);
            }
        }
    }
}

/// Records what this member knows by itself. Returns whether the others should be asked at once.
fn observe(shared: &Shared) -> bool {
    let node = &shared.node;
    let view = node.view();
    let state = ClusterState {
        own: node.member_id().0,
        leader: node.leader().map_or(0, |leader| leader.0),
        term: shared.header().raft_term,
        members: node.cluster().members().map(|member| member.to_pb()).collect(),
        alarms: node.alarms().list(0),
        compact_revision: view.compacted().0.max(0),
    };
    let time_ms = time_ms();
    let recorded = &mut *shared.recorder.0.lock();
    recorded.take_logged(state.own);
    recorded.changes.observe(time_ms, state, &mut recorded.events)
}

async fn observe_member(shared: &Shared) {
    let mut ticks = interval(shared, METRICS_INTERVAL);
    let mut counted = Instant::now();
    loop {
        ticks.tick().await;
        shared.health.auth_failures.log_unnamed();
        shared.load.end_window(shared.started.elapsed());
        let seconds = std::mem::replace(&mut counted, Instant::now())
            .elapsed()
            .max(TICK);
        let mut clients = shared.memory.take_calls();
        clients.sort_by_key(|client| std::cmp::Reverse((client.calls, client.connections)));
        let clients = clients.iter().take(CLIENTS_MAX).map(|client| ClientLoad {
            address: client
                .address
                .map(|address| address.to_string())
                .unwrap_or_default(),
            calls_per_second: client.calls as f32 / seconds.as_secs_f32(),
            connections: client.connections as i64,
        });
        shared.recorder.0.lock().clients = clients.collect();
        let registry = shared.registry.clone();
        let directory = shared.options.console.data_dir.clone();
        let read = move || (gather_used(&registry), status::disk(&directory));
        let Ok((metrics, disk)) = tokio::task::spawn_blocking(read).await else {
            continue;
        };
        let gauges = Gauges::read(&metrics);
        shared
            .health
            .symptoms
            .lock()
            .read(metrics, &status::peers(shared), time_ms());
        let mut recorded = shared.recorder.0.lock();
        if gauges.slow_syncs > recorded.gauges.slow_syncs {
            recorded.own_events.add(ClusterEvent {
                time_ms: time_ms(),
                kind: Kind::Disk as i32,
                member: 0,
                description: "The disk is slow: an fsync of the log took more than 0.5 s.".into(),
                is_warning: true,
            });
        }
        recorded.gauges = gauges;
        drop(recorded);
        *shared.health.in_status.lock() =
            console::kinds_in_status(status::with_disk(shared, disk), time_ms());
    }
}

//! Feeds the timeline of the console with what this member observes.

mod revision_times;
mod saved_authors;

use crate::files::events_file::EventsFile;
use crate::gauges::Gauges;
use crate::monitor::Monitor;
use crate::recent::{ClusterState, Event};
use crate::system::{disk, time_ms};
use crate::{services, status};
use console::pb::ClientLoad;
use model::MemberEvent;
use mvcc::Read;
use saved_authors::SavedAuthors;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Time between looks at this member's own state, which cost microseconds.
const TICK: Duration = Duration::from_secs(1);
/// Time between samples, for which all members are asked.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// Time between readings of this member's metrics. Shorter, so that no sample finds the same reading as the one before.
const METRICS_INTERVAL: Duration = Duration::from_secs(9);
/// Time between two looks that shows that the process has not run. A poll can delay the next look.
const PAUSE_MIN: Duration = Duration::from_secs(4);
/// Number of clients that are shown.
const CLIENTS_MAX: usize = 10;
/// Time for which a start or a stop waits for the file of events, whose disk can hang.
const FILE_TIMEOUT: Duration = Duration::from_secs(1);

/// Records the timeline, and keeps its events in a file.
#[derive(Clone)]
pub struct Recording {
    monitor: Arc<Monitor>,
    /// `None` until the file has been read: an earlier write would lose its events.
    file: Arc<Mutex<Option<EventsFile>>>,
    authors: SavedAuthors,
}

impl Recording {
    pub fn new(monitor: &Arc<Monitor>) -> Recording {
        Recording {
            monitor: Arc::clone(monitor),
            file: Arc::default(),
            authors: SavedAuthors::new(monitor),
        }
    }

    /// Records until it is dropped.
    pub async fn run(self) {
        let monitor = &self.monitor;
        if !monitor.options.records {
            tokio::join!(observe_member(monitor), services::observe(monitor));
            return;
        }
        let (loaded, has_loaded) = tokio::sync::oneshot::channel();
        let keep = async {
            self.load().await;
            let _ = loaded.send(());
            let mut ticks = monitor.interval(TICK);
            loop {
                ticks.tick().await;
                self.save().await;
            }
        };
        let cluster = async {
            let _ = tokio::time::timeout(FILE_TIMEOUT, has_loaded).await;
            observe_cluster(monitor).await;
        };
        // Separate, because a disk that hangs can block the file and the metrics.
        tokio::join!(
            cluster,
            revision_times::observe(monitor),
            observe_member(monitor),
            services::observe(monitor),
            keep,
            self.authors.run()
        );
    }

    /// Saves the last events, such as the reason for a repair. Call after [`run`](Self::run) has been dropped.
    pub async fn finish(self) {
        if self.monitor.options.records {
            self.monitor.recorded.lock().take_events(&self.monitor.node);
            revision_times::finish(&self.monitor);
            let _ = tokio::time::timeout(
                FILE_TIMEOUT,
                futures::future::join(self.save(), self.authors.save()),
            )
            .await;
        }
    }

    async fn load(&self) {
        let file = EventsFile::new(&self.monitor.options.data_dir);
        let Ok((earlier, file)) = tokio::task::spawn_blocking(move || (file.load(), file)).await else {
            return;
        };
        self.monitor.recorded.lock().events.merge(&earlier);
        *self.file.lock().await = Some(file);
    }

    async fn save(&self) {
        let mut file = Arc::clone(&self.file).lock_owned().await;
        let contents = self.monitor.recorded.lock().events.to_file();
        if file.as_ref().is_some_and(|file| !file.has(&contents)) {
            let _ = tokio::task::spawn_blocking(move || file.as_mut().map(|file| file.save(contents))).await;
        }
    }
}

/// Adds to the file what has happened to a member since its [`Recording`] finished, such as the handover before its stop.
pub async fn save_last_events(node: &node::Handle, data_dir: &Path) {
    let (happened, member) = (node.events().take(), node.member_id().0);
    if happened.is_empty() {
        return;
    }
    let mut file = EventsFile::new(data_dir);
    let save = move || {
        let mut events = file.load();
        for (time, event) in happened {
            events.record(Event::of_member(time.as_millis() as i64, &event).at(member));
        }
        file.save(events.to_file());
    };
    let _ = tokio::time::timeout(FILE_TIMEOUT, tokio::task::spawn_blocking(save)).await;
}

async fn observe_cluster(monitor: &Monitor) {
    let (mut ticks, mut samples) = (monitor.interval(TICK), monitor.interval(SAMPLE_INTERVAL));
    let mut looked = Instant::now();
    loop {
        let is_sample = tokio::select! {
            _ = ticks.tick() => false,
            _ = samples.tick() => true,
        };
        let pause = std::mem::replace(&mut looked, Instant::now()).elapsed();
        if observe(monitor, pause) || is_sample {
            let time_ms = time_ms();
            let (members, rejections) =
                tokio::join!(status::members(monitor, false), status::rejections(monitor));
            let recorded = &mut *monitor.recorded.lock();
            if looked.elapsed() > status::FETCH_TIMEOUT * 3 / 2 {
                recorded.changes.stalled_in_poll(time_ms);
            }
            for event in rejections {
                recorded.events.record(event);
            }
            recorded.changes.polled(time_ms, &members, &mut recorded.events);
            if is_sample {
                recorded.series.record(time_ms, &members);
                recorded.member_series.record(time_ms, &members);
            }
        }
    }
}

/// Records what this member knows by itself, `pause` after the last call. Returns whether the others should be asked at once.
fn observe(monitor: &Monitor, pause: Duration) -> bool {
    let node = &monitor.node;
    let view = node.view();
    let state = ClusterState {
        own: node.member_id().0,
        leader: node.leader().map_or(0, |leader| leader.0),
        term: node.header().raft_term,
        members: node.cluster().members().map(|member| member.to_pb()).collect(),
        alarms: node.alarms().list(0),
        compact_revision: view.compacted().0.max(0),
    };
    let time_ms = time_ms();
    let recorded = &mut *monitor.recorded.lock();
    recorded.take_events(node);
    if pause >= PAUSE_MIN {
        let event = recorded.changes.resumed(time_ms, pause);
        recorded.add_own(node, event);
    }
    recorded.changes.observe(time_ms, state, &mut recorded.events)
}

async fn observe_member(monitor: &Monitor) {
    let mut ticks = monitor.interval(METRICS_INTERVAL);
    let mut counted = Instant::now();
    loop {
        ticks.tick().await;
        monitor.options.rejections.log_unnamed();
        monitor.frontend.certificates().review(time_ms());
        let seconds = std::mem::replace(&mut counted, Instant::now())
            .elapsed()
            .max(TICK);
        let mut clients = monitor.frontend.memory().take_calls();
        clients.sort_by_key(|client| std::cmp::Reverse((client.calls, client.connections)));
        let clients = clients.iter().take(CLIENTS_MAX).map(|client| ClientLoad {
            address: client
                .address
                .map(|address| address.to_string())
                .unwrap_or_default(),
            calls_per_second: client.calls as f32 / seconds.as_secs_f32(),
            connections: client.connections as i64,
        });
        monitor.recorded.lock().clients = clients.collect();
        let frontend = Arc::clone(&monitor.frontend);
        let directory = monitor.options.data_dir.clone();
        let read = move || (frontend.gather(), disk(&directory).ok());
        let Ok((metrics, disk)) = tokio::task::spawn_blocking(read).await else {
            continue;
        };
        let gauges = Gauges::read(&metrics);
        monitor
            .health
            .symptoms
            .lock()
            .read(metrics, &status::peers(monitor), time_ms());
        let mut recorded = monitor.recorded.lock();
        if gauges.slow_syncs > recorded.gauges.slow_syncs {
            recorded.add_own(&monitor.node, Event::of_member(time_ms(), &MemberEvent::SlowSync));
        }
        recorded.gauges = gauges;
        drop(recorded);
        *monitor.health.in_status.lock() =
            console::kinds_in_status(status::with_disk(monitor, disk), time_ms());
    }
}

//! The node of a member, on a runtime whose time the simulation advances.

use crate::call::{Call, User, serve};
use crate::config::SimConfig;
use crate::plot::{Plot, Scenario};
use crate::world::disk::Disk;
use crate::world::store::Stores;
use crate::world::time::{MILLI, Nanos, SECOND, SkewedClock};
use crate::world::transport::{
    Endpoint, Link, Message, Outbox, PeerRequest, SimTransport, VERSION, serve_peer,
};
use bytes::Bytes;
use model::LogIndex;
use model::pb::etcdserverpb as pb;
use node::{Bootstrap, CorruptionChecks, Handle, Options, Resources, SingleThreadedNode};
use raft_engine::Checkpoint;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::AbortHandle;

/// Maximum number of rounds within one event. Remaining work continues in the next turn.
const ROUNDS_MAX: usize = 16;

const VERIFICATION_INTERVAL: Duration = Duration::from_millis(1500);

/// The parts of a host that a node starts with.
#[derive(Clone)]
pub(crate) struct NodeSetup {
    pub host: usize,
    pub incarnation: u64,
    pub bootstrap: Bootstrap,
    /// Directory for real files: checkpoints, and the IDs of the stores.
    pub dir: PathBuf,
    /// Disk of the raft log.
    pub disk: Disk,
    pub stores: Arc<Stores>,
    pub clock: Arc<SkewedClock>,
}

/// Running member.
pub(crate) struct Process {
    runtime: Runtime,
    /// Current time of the runtime.
    runtime_at: Nanos,
    /// Handle for requests.
    pub node: Handle,
    /// Raft engine and background jobs, run by the simulation instead of by threads.
    pub parts: SingleThreadedNode,
    transport: Arc<SimTransport>,
    watches: BTreeMap<u64, ActiveWatch>,
    received: u64,
    network_version: Option<u64>,
}

struct ActiveWatch {
    control: Arc<watch::WatchSender>,
    task: AbortHandle,
}

/// Result of a process's turn.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct TurnResult {
    /// A write to the log has begun.
    pub write: bool,
    /// Entries are being applied.
    pub apply: bool,
    /// A background task has queued something that the raft engine has not yet seen: the moment to pause.
    pub frozen: bool,
}

impl NodeSetup {
    fn options(&self, config: &SimConfig) -> Options {
        let mut options = Options {
            raft: raft_engine::Tuning {
                pre_vote: config.pre_vote,
                one_round_trip: !config.is_older(self.host),
                commit_notice_delay: raft_engine::Tuning::default().commit_notice_delay
                    * u32::from(config.saves_wake_ups && !config.is_older(self.host)),
                snapshot_count: config.snapshot_count,
                log_retain_entries: config.catch_up_entries,
                ..raft_engine::Tuning::default()
            },
            wal: wal::Options {
                segment_bytes: config.segment_bytes,
                background: false,
                ..wal::Options::default()
            },
            mvcc: mvcc::Options {
                compaction_hash: true,
                // Half of the seeds store their small values the way that large ones are stored.
                large_value_bytes: Some(if config.compaction_batch < 100 { 1 } else { 30 }),
                // From a cache that the first keys outgrow to one that holds all of them.
                row_cache_bytes: 16 * config.compaction_batch,
                ..mvcc::Options::default()
            },
            watch: watch::Options {
                ring_revisions_max: config.ring_revisions,
                short_replay_bytes: usize::from(config.saves_wake_ups) * 4096,
                queue_responses_max: config.watch_queue,
                progress_interval: Duration::from_millis(500),
                ..watch::Options::default()
            },
            heartbeat: Duration::from_nanos(config.heartbeat),
            election_timeout: Duration::from_nanos(config.election),
            flush_age: Duration::from_nanos(config.flush_age),
            request_bytes_max: 1 << 20,
            compact_when_full: config.plot == Plot::Scenario(Scenario::FullStore),
            compaction_batch: config.compaction_batch,
            compaction_pause: Duration::from_millis(10),
            verify_files_interval: Some(VERIFICATION_INTERVAL),
            corruption_checks: CorruptionChecks {
                periodic: Some(Duration::from_secs(1)),
                compactions: Some(Duration::from_millis(700)),
            },
            lease_checkpoint_interval: Duration::from_millis(if config.lease_checkpoints {
                400
            } else {
                10_000
            }),
            learners_max: config.learners_max(),
            version: VERSION.to_owned(),
            ..Options::for_tests()
        };
        // Most requests of several keys are then written in pieces, but not on all members, whose hashes must still agree.
        if config.plot == Plot::Faults && config.keys.is_multiple_of(2) && self.host != 1 {
            options.revision_bytes_max = Some(600 * (self.host % 3));
        }
        self.set_scenario_options(config, &mut options);
        options
    }

    fn set_scenario_options(&self, config: &SimConfig, options: &mut Options) {
        let quota = match config.plot {
            Plot::Scenario(Scenario::SmallQuotas) if self.host >= config.members => Scenario::QUOTA,
            Plot::Scenario(Scenario::SmallQuotas) => 1 << 30,
            Plot::Scenario(Scenario::FullStore | Scenario::FillingBurst) => Scenario::QUOTA,
            Plot::Scenario(Scenario::AgingHistory) => {
                let retention = Duration::from_nanos(Scenario::RETENTION);
                options.auto_compaction = node::AutoCompaction::Periodic(retention);
                return;
            }
            _ => return,
        };
        options.quota_bytes = Some(quota);
        options.space.alarm_clear_delay = Some(Duration::from_secs(1));
    }

    /// Starts the process with options and resources that `adapt` has changed.
    pub(crate) fn start(
        &self,
        now: Nanos,
        config: &SimConfig,
        outbox: &Outbox,
        adapt: impl FnOnce(&mut Options, &mut Resources),
    ) -> Result<Process, startup::Fault> {
        let local = self.clock.set(now);
        let transport = SimTransport::new(self.host, outbox.clone(), self.incarnation);
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(startup::Fault::other)?;
        let (stores, store_disk, log_disk) = (self.stores.clone(), self.disk.clone(), self.disk.clone());
        let mut options = self.options(config);
        let mut resources = Resources {
            wal_files: Some(Arc::new(self.disk.clone())),
            name: format!("h{}", self.host),
            client_urls: vec![format!("http://h{}:2379", self.host)],
            memory_bytes: config.memory_bytes,
            store_free_bytes: Arc::new(move || Some(store_disk.free_bytes_of_store())),
            log_disk: config
                .retains_log
                .then(|| Arc::new(move || log_disk.space()) as _),
            open_store: Arc::new(move |dir: &Path| crate::world::bit_rot::open(&stores, dir)),
            environment: self.clock.clone(),
            ..Resources::for_tests(self.dir.clone(), self.bootstrap.clone(), transport.clone())
        };
        let guard = runtime.enter();
        adapt(&mut options, &mut resources);
        let (node, parts) = Handle::start_single_threaded(options, resources)?;
        if config.corruption_checks {
            node.maintenance().start_corruption_checks();
        }
        drop(guard);
        Ok(Process {
            runtime,
            runtime_at: local,
            node,
            parts,
            transport,
            watches: BTreeMap::new(),
            received: 0,
            network_version: None,
        })
    }
}

impl Process {
    /// Runs everything that is due until the process is idle. With `freeze`, stops as soon as a background task has
    /// queued something for the raft engine.
    pub(crate) fn run_ready(&mut self, now: Nanos, clock: &SkewedClock, freeze: bool) -> TurnResult {
        let local = clock.set(now);
        self.transport.now.store(now, Ordering::Relaxed);
        let ahead = Duration::from_nanos(local.saturating_sub(self.runtime_at));
        self.runtime_at = local;
        let (parts, stalled) = (&mut self.parts, self.transport.stalled_job());
        let mut frozen = false;
        self.runtime.block_on(async {
            if !ahead.is_zero() {
                tokio::time::advance(ahead).await;
            }
            tokio::task::yield_now().await;
            for _ in 0..ROUNDS_MAX {
                let had_mail = parts.engine.has_events();
                parts.run_background_jobs(stalled);
                if freeze && !had_mail && parts.engine.has_events() {
                    frozen = true;
                    return;
                }
                let due = clock_now(local) >= parts.engine.next_tick();
                if !due && !parts.engine.has_events() {
                    break;
                }
                parts.engine.turn();
                tokio::task::yield_now().await;
            }
        });
        if frozen {
            return TurnResult {
                frozen,
                ..TurnResult::default()
            };
        }
        TurnResult {
            frozen,
            write: self.parts.engine.begin_write(),
            apply: self.parts.engine.begin_apply(),
        }
    }

    /// Returns the result with which the process has stopped, or `None` while it is running.
    pub(crate) fn outcome(&self) -> Option<Result<(), startup::Fault>> {
        let stopped = pin!(self.node.stopped());
        match stopped.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reason) => Some(reason),
            Poll::Pending => None,
        }
    }

    /// Starts a task, and runs it until it waits.
    pub(crate) fn run_now(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
        self.runtime.block_on(tokio::task::yield_now());
    }

    /// Completes the log write in progress.
    pub(crate) fn finish_write(&mut self, now: Nanos, clock: &SkewedClock) {
        clock.set(now);
        let _guard = self.runtime.enter();
        self.parts.engine.finish_write();
    }

    /// Completes the apply in progress.
    pub(crate) fn finish_apply(&mut self, now: Nanos, clock: &SkewedClock) {
        clock.set(now);
        let _guard = self.runtime.enter();
        self.parts.engine.finish_apply();
    }

    /// Sets the connections to the other members, as of a version of the network.
    pub(crate) fn set_connected(&mut self, version: u64, links: BTreeMap<u64, Link>) {
        self.network_version = Some(version);
        *self.transport.connected.lock() = links;
    }

    /// Returns the version of the network to which its connections belong.
    pub(crate) fn network_version(&self) -> Option<u64> {
        self.network_version
    }

    /// Reports to raft that a message could not be delivered.
    pub(crate) fn unreachable(&self, to: u64) {
        self.node.raft().report_unreachable(to);
    }

    /// Handles an incoming message.
    pub(crate) fn receive(
        &mut self,
        id: usize,
        from: Endpoint,
        message: Message,
        dir: &Path,
        outbox: &Outbox,
    ) {
        match message {
            Message::Raft(messages) => {
                // The messages are lost if the inbox is full or the member has stopped.
                let _ = self.node.raft().step_all(messages);
            }
            Message::Snapshot(message, checkpoint) => {
                let arrived = self.receive_snapshot(message, &checkpoint, dir);
                outbox.put(
                    Endpoint::Host(id),
                    from,
                    Message::SnapshotReport(self.node.member_id().0, arrived),
                );
            }
            Message::SnapshotReport(member, ok) => {
                self.node.raft().report_snapshot(member, ok);
            }
            Message::PeerRequest(number, request) => {
                self.serve_peer_request(id, from, number, request, outbox.clone())
            }
            Message::PeerResponse(number, response) => self.transport.on_response(number, response),
            Message::Call(number, call, user) => self.call(id, number, call, &user, outbox.clone()),
            Message::Watch(number, request, delay) => {
                self.watch(id, number, &request, delay, outbox.clone());
            }
            Message::WatchProgress(number) => {
                if let Some(watch) = self.watches.get(&number) {
                    let _guard = self.runtime.enter();
                    watch.control.request_progress();
                }
            }
            Message::WatchClose(number) => {
                if let Some(watch) = self.watches.remove(&number) {
                    watch.task.abort();
                }
            }
            Message::Response(..) | Message::WatchResponse(..) => {}
        }
    }

    fn serve_peer_request(
        &self,
        id: usize,
        from: Endpoint,
        number: u64,
        request: PeerRequest,
        outbox: Outbox,
    ) {
        let node = self.node.clone();
        self.runtime.spawn(async move {
            let response = serve_peer(&node, request).await;
            outbox.put(Endpoint::Host(id), from, Message::PeerResponse(number, response));
        });
    }

    fn call(&self, id: usize, number: u64, call: Call, user: &User, outbox: Outbox) {
        let node = self.node.clone();
        let caller = user.caller(&node);
        let first_unapplied = node.applied().0 + 1;
        self.runtime.spawn(async move {
            let response = serve(&node, call, &caller).await;
            outbox.put(
                Endpoint::Host(id),
                Endpoint::Clients,
                Message::Response(number, response, first_unapplied..node.applied().0 + 1),
            );
        });
    }

    fn watch(
        &mut self,
        id: usize,
        number: u64,
        request: &pb::WatchCreateRequest,
        delay: u64,
        outbox: Outbox,
    ) {
        let (control, mut responses) = self.node.watch_hub().open(watch::StreamOptions::default());
        control.create(request);
        let node = self.node.clone();
        let task = self.runtime.spawn(async move {
            let mut refusal = pin!(replica_refuses(node));
            loop {
                let next = tokio::select! {
                    biased;
                    () = &mut refusal => None,
                    next = std::future::poll_fn(|cx| responses.poll_next(cx)) => next,
                };
                let ended = next.is_none();
                outbox.put(
                    Endpoint::Host(id),
                    Endpoint::Clients,
                    Message::WatchResponse(number, next),
                );
                if ended {
                    return;
                }
                if delay > 0 && !outbox.healed.load(Ordering::Relaxed) {
                    tokio::time::sleep(Duration::from_millis(delay)).await;
                }
            }
        });
        let watch = ActiveWatch {
            control: Arc::new(control),
            task: task.abort_handle(),
        };
        self.watches.insert(number, watch);
    }

    fn receive_snapshot(&mut self, message: Bytes, checkpoint: &Checkpoint, dir: &Path) -> bool {
        self.received += 1;
        let target = dir
            .join("member/snapshots")
            .join(format!("received-{}", self.received));
        if copy(checkpoint.path(), &target).is_err()
            || !crate::world::bit_rot::accepts(&self.node, dir, &target)
        {
            return false;
        }
        self.node.raft().install_snapshot(message, target).is_ok()
    }

    /// Runs a task within the process.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Runs a function that starts tasks within the process.
    pub(crate) fn within<T>(&self, start: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        start()
    }

    /// Returns the numbers of the watches that it serves.
    pub(crate) fn watches(&self) -> Vec<u64> {
        self.watches.keys().copied().collect()
    }

    /// Returns the applied index.
    pub(crate) fn applied(&self) -> LogIndex {
        self.node.applied()
    }
}

/// Completes when the gateway would end the streams of a replica, with its default settings.
async fn replica_refuses(node: Handle) {
    const STEP: Duration = Duration::from_millis(100);
    if !node.is_replica() {
        return std::future::pending().await;
    }
    let mut led_at = tokio::time::Instant::now();
    while led_at.elapsed() < 3 * node.election_timeout() && !*node.lag_watch().borrow() {
        tokio::time::sleep(STEP).await;
        if node.leader().is_some() {
            led_at = tokio::time::Instant::now();
        }
    }
}

fn clock_now(local: Nanos) -> std::time::Instant {
    crate::world::time::origin() + Duration::from_nanos(local)
}

/// Copies the files of a checkpoint. Subdirectories are not copied.
pub(crate) fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        std::fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Returns the duration of a write with fsync.
pub(crate) fn disk_time(rng: &mut crate::world::rng::Rng, percent: u64) -> Nanos {
    let base = match rng.below(1000) {
        0..900 => rng.within(MILLI / 10, 2 * MILLI),
        900..995 => rng.within(2 * MILLI, 12 * MILLI),
        _ => rng.within(12 * MILLI, SECOND / 8),
    };
    base * percent / 100
}

//! Simulated machine: disk, clocks, and at times the process of a member.

use crate::call::{Call, User, serve};
use crate::config::SimConfig;
use crate::world::disk::Disk;
use crate::world::store::Stores;
use crate::world::time::{MILLI, Nanos, SECOND, SkewedClock};
use crate::world::transport::{Endpoint, Message, Outbox, PeerRequest, SimTransport, VERSION, serve_peer};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{LogIndex, MemberId};
use node::{Bootstrap, CorruptionChecks, Handle, Options, SingleThreadedNode};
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

/// Machine: everything that outlives its process.
pub struct Machine {
    /// Member ID.
    pub id: u64,
    /// Bootstrap options of the member.
    pub bootstrap: Bootstrap,
    /// Directory for real files: checkpoints, and the IDs of the stores.
    pub dir: PathBuf,
    /// Disk of the raft log.
    pub disk: Disk,
    /// The stores.
    pub stores: Arc<Stores>,
    /// Clocks and random numbers.
    pub clock: Arc<SkewedClock>,
    /// Running process, if any.
    pub process: Option<Process>,
    /// Number of starts and crashes, which identifies a process.
    pub incarnation: u64,
    /// The process is stopped (SIGSTOP) until this time.
    pub paused_until: Nanos,
    /// Duration of a pause that begins as soon as a background task has queued something for the raft engine.
    pub freeze: Option<Nanos>,
    /// Disk writes do not complete before this time.
    pub stalled_until: Nanos,
    /// Duration of disk writes, in percent of the normal time.
    pub disk_percent: u64,
    /// Time added to each write of the log.
    pub sync_delay: Nanos,
    /// Time added to each turn of the applier.
    pub apply_delay: Nanos,
    /// Nothing is applied before this time.
    pub store_stalled_until: Nanos,
    /// Leader priority.
    pub priority: u16,
    /// A fault has corrupted the disk: the member may refuse to start.
    pub corrupted: bool,
    /// Disk faults were injected: the process may stop, or fail to start.
    pub may_fail: bool,
    /// The member was removed from the cluster and has stopped.
    pub removed: bool,
}

/// Running member.
pub struct Process {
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
pub struct TurnResult {
    /// A write to the log has begun.
    pub write: bool,
    /// Entries are being applied.
    pub apply: bool,
    /// The process has stopped by itself.
    pub ended: bool,
    /// A background task has queued something that the raft engine has not yet seen: the moment to pause.
    pub frozen: bool,
}

impl Machine {
    /// Returns a machine with ID 0 and an empty disk.
    pub fn blank() -> Machine {
        Machine {
            id: 0,
            bootstrap: bootstrap(0, 0),
            dir: PathBuf::new(),
            disk: Disk::new(),
            stores: Arc::default(),
            clock: Arc::new(SkewedClock::new(0, crate::world::rng::Rng::new(0))),
            process: None,
            incarnation: 0,
            paused_until: 0,
            freeze: None,
            stalled_until: 0,
            disk_percent: 100,
            sync_delay: 0,
            apply_delay: 0,
            store_stalled_until: 0,
            priority: raft_engine::DEFAULT_LEADER_PRIORITY,
            corrupted: false,
            may_fail: false,
            removed: false,
        }
    }

    /// Starts the process.
    pub fn start(&mut self, now: Nanos, config: &SimConfig, outbox: &Outbox) -> node::Result<()> {
        self.start_with(now, config, outbox, |_| {})
    }

    /// Starts the process with options that `adapt` has changed.
    pub fn start_with(
        &mut self,
        now: Nanos,
        config: &SimConfig,
        outbox: &Outbox,
        adapt: impl FnOnce(&mut Options),
    ) -> node::Result<()> {
        self.incarnation += 1;
        let local = self.clock.set(now);
        let transport = SimTransport::new(self.id, outbox.clone(), self.incarnation);
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .map_err(|error| node::Error::Fault(error.to_string()))?;
        let stores = self.stores.clone();
        let mut options = Options {
            wal_files: Some(Arc::new(self.disk.clone())),
            name: format!("m{}", self.id),
            client_urls: vec![format!("http://m{}:2379", self.id)],
            heartbeat: Duration::from_nanos(config.heartbeat),
            election_timeout: Duration::from_nanos(config.election),
            pre_vote: config.pre_vote,
            snapshot_count: config.snapshot_count,
            flush_age: Duration::from_nanos(config.flush_age),
            snapshot_catchup_entries: config.catch_up_entries,
            request_bytes_max: 1 << 20,
            compaction_batch: config.compaction_batch,
            compaction_pause: Duration::from_millis(10),
            // Half of the seeds store their small values the way that large ones are stored.
            large_value_bytes: Some(if config.compaction_batch < 100 { 1 } else { 30 }),
            // From a cache that the first keys outgrow to one that holds all of them.
            row_cache_bytes: 16 * config.compaction_batch,
            watch: watch::Options {
                ring_revisions_max: config.ring_revisions,
                queue_responses_max: config.watch_queue,
                progress_interval: Duration::from_millis(500),
                ..watch::Options::default()
            },
            lease_checkpoints: config.lease_checkpoints,
            learners_max: config.replicas.max(1) as usize,
            version: VERSION.to_owned(),
            wal: wal::Options {
                segment_bytes: config.segment_bytes,
                background: false,
                fsync: true,
            },
            open_store: Arc::new(move |dir: &Path| crate::world::bit_rot::open(&stores, dir)),
            environment: self.clock.clone(),
            ..Options::for_tests(self.dir.clone(), self.bootstrap.clone(), transport.clone())
        };
        if config.scenario == Some(crate::Scenario::SmallQuotas) {
            options.quota_bytes = Some(if self.id > config.members { 1000 } else { 1 << 30 });
            options.space.alarm_clear_delay = Some(Duration::from_secs(1));
        }
        let started = {
            let _guard = runtime.enter();
            adapt(&mut options);
            Handle::start_single_threaded(options)
        };
        let (node, parts) = started?;
        node.raft().set_leader_priority(self.priority);
        if config.replicas > 0 && self.id > config.members {
            node.serve_as_replica();
        }
        let is_older = config.older_members && self.id.is_multiple_of(2);
        node.raft().set_one_round_trip(!is_older);
        if config.corruption_checks {
            let _guard = runtime.enter();
            node.start_corruption_checks(CorruptionChecks {
                periodic: Some(Duration::from_secs(1)),
                compactions: Some(Duration::from_millis(700)),
            });
        }
        self.process = Some(Process {
            runtime,
            runtime_at: local,
            node,
            parts,
            transport,
            watches: BTreeMap::new(),
            received: 0,
            network_version: None,
        });
        Ok(())
    }

    /// Sets the leader priority of this process and of later ones.
    pub fn set_priority(&mut self, priority: u16) {
        self.priority = priority;
        if let Some(process) = &self.process {
            process.node.raft().set_leader_priority(priority);
        }
    }

    /// Returns whether a process is running and not paused.
    pub fn is_awake(&self, now: Nanos) -> bool {
        self.process.is_some() && self.paused_until <= now
    }
}

impl Process {
    /// Runs everything that is due until the process is idle. With `freeze`, stops as soon as a background task has
    /// queued something for the raft engine.
    pub fn run_ready(&mut self, now: Nanos, clock: &SkewedClock, freeze: bool) -> TurnResult {
        let local = clock.set(now);
        self.transport.now.store(now, Ordering::Relaxed);
        let ahead = Duration::from_nanos(local.saturating_sub(self.runtime_at));
        self.runtime_at = local;
        let parts = &mut self.parts;
        let mut frozen = false;
        self.runtime.block_on(async {
            if !ahead.is_zero() {
                tokio::time::advance(ahead).await;
            }
            tokio::task::yield_now().await;
            for _ in 0..ROUNDS_MAX {
                let had_mail = parts.engine.has_events();
                parts.run_background_jobs();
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
            ended: self.outcome().is_some(),
        }
    }

    /// Returns the result with which the process has stopped, or `None` while it is running.
    pub fn outcome(&self) -> Option<node::Result<()>> {
        let stopped = pin!(self.node.stopped());
        match stopped.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reason) => Some(reason),
            Poll::Pending => None,
        }
    }

    /// Starts a task, and runs it until it waits.
    pub fn run_now(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
        self.runtime.block_on(tokio::task::yield_now());
    }

    /// Completes the log write in progress.
    pub fn finish_write(&mut self, now: Nanos, clock: &SkewedClock) {
        clock.set(now);
        let _guard = self.runtime.enter();
        self.parts.engine.finish_write();
    }

    /// Completes the apply in progress.
    pub fn finish_apply(&mut self, now: Nanos, clock: &SkewedClock) {
        clock.set(now);
        let _guard = self.runtime.enter();
        self.parts.engine.finish_apply();
    }

    /// Sets the connected members and the start of each connection, as of a version of the network.
    pub fn set_connected(&mut self, version: u64, since: BTreeMap<u64, Nanos>) {
        self.network_version = Some(version);
        *self.transport.connected.lock() = since;
    }

    /// Returns the version of the network to which its connections belong.
    pub fn network_version(&self) -> Option<u64> {
        self.network_version
    }

    /// Reports to raft that a message could not be delivered.
    pub fn unreachable(&self, to: u64) {
        self.node.raft().report_unreachable(to);
    }

    /// Handles an incoming message.
    pub fn receive(&mut self, id: u64, from: Endpoint, message: Message, dir: &Path, outbox: &Outbox) {
        match message {
            Message::Raft(messages) => {
                // The messages are lost if the inbox is full or the member has stopped.
                let _ = self.node.raft().step_all(messages);
            }
            Message::Snapshot(message, checkpoint) => {
                let arrived = self.receive_snapshot(message, &checkpoint, dir);
                outbox.put(Endpoint::Member(id), from, Message::SnapshotReport(id, arrived));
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

    fn serve_peer_request(&self, id: u64, from: Endpoint, number: u64, request: PeerRequest, outbox: Outbox) {
        let node = self.node.clone();
        self.runtime.spawn(async move {
            let response = serve_peer(&node, request).await;
            outbox.put(
                Endpoint::Member(id),
                from,
                Message::PeerResponse(number, response),
            );
        });
    }

    fn call(&self, id: u64, number: u64, call: Call, user: &User, outbox: Outbox) {
        let node = self.node.clone();
        let caller = user.caller(&node);
        self.runtime.spawn(async move {
            let response = serve(&node, call, &caller).await;
            outbox.put(
                Endpoint::Member(id),
                Endpoint::Clients,
                Message::Response(number, response),
            );
        });
    }

    fn watch(&mut self, id: u64, number: u64, request: &pb::WatchCreateRequest, delay: u64, outbox: Outbox) {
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
                    Endpoint::Member(id),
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
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Runs a function that starts tasks within the process.
    pub fn within<T>(&self, start: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        start()
    }

    /// Returns the numbers of the watches that it serves.
    pub fn watches(&self) -> Vec<u64> {
        self.watches.keys().copied().collect()
    }

    /// Returns the applied index.
    pub fn applied(&self) -> LogIndex {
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
pub fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        std::fs::copy(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Returns the bootstrap options of a new cluster with members 1 to `count`.
pub fn bootstrap(member: u64, count: u64) -> Bootstrap {
    Bootstrap::New {
        member: MemberId(member),
        cluster: crate::config::CLUSTER,
        members: (1..=count).map(first_member).collect(),
    }
}

fn first_member(id: u64) -> pb::Member {
    pb::Member {
        id,
        name: format!("m{id}"),
        peer_urls: vec![format!("http://m{id}:2380")],
        client_urls: Vec::new(),
        is_learner: false,
    }
}

/// Returns the duration of a write with fsync.
pub fn disk_time(rng: &mut crate::world::rng::Rng, percent: u64) -> Nanos {
    let base = match rng.below(1000) {
        0..900 => rng.within(MILLI / 10, 2 * MILLI),
        900..995 => rng.within(2 * MILLI, 12 * MILLI),
        _ => rng.within(12 * MILLI, SECOND / 8),
    };
    base * percent / 100
}

//! A machine with an address, flags and a volume. It plays the part of the crate `member` and of a service manager.

pub(crate) mod backup;
pub(crate) mod crashes;
pub(crate) mod environment;
mod flags;
pub(crate) mod journal;
pub(crate) mod volume;
pub(crate) mod writes;

pub(crate) use flags::Flags;

use self::crashes::Crashes;
use self::environment::{Requests, Surroundings};
use self::volume::Volume;
use crate::config::SimConfig;
use crate::world::process::{NodeSetup, Process};
use crate::world::rng::Rng;
use crate::world::time::{Nanos, SkewedClock};
use crate::world::transport::Outbox;
use ::backup::Archive;
use node::{Bootstrap, Handle, MemberReplacer};
use parking_lot::Mutex;
use startup::{Error, Fault, Settings, Started, StartupState};
use state_machine::membership::ReplacementPolicy;
use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The `--target-voters` of runs with automatic replacement, and the size that the operator maintains.
pub(crate) const VOTERS: usize = 3;
/// The ways in which a host is slow.
#[derive(Default)]
pub(crate) struct Delays {
    /// The process is stopped (SIGSTOP) until this time.
    pub paused_until: Nanos,
    /// Duration of a pause that begins as soon as a background task has queued something for the raft engine.
    pub freeze: Option<Nanos>,
    /// Disk writes do not complete before this time.
    pub stalled_until: Nanos,
    /// Duration of disk writes in percent of the normal time, if it differs.
    pub disk_percent: Option<u64>,
    /// Time added to each write of the log.
    pub sync_delay: Nanos,
    /// Duration of the longest write of the log since a scenario has reset it.
    pub(crate) longest_sync: Nanos,
    /// Time added to each turn of the applier.
    pub apply_delay: Nanos,
    /// Nothing is applied before this time.
    pub store_stalled_until: Nanos,
    /// The process stops in order, in the middle of its next backlog.
    pub(crate) stops_in_backlog: bool,
}

pub(crate) struct Host {
    pub url: String,
    pub flags: Flags,
    pub volume: Volume,
    /// Volumes that the operator has put aside.
    pub shelf: Vec<Volume>,
    /// Time at which the service manager starts the process; `None` while the operator has stopped it.
    pub start_at: Option<Nanos>,
    /// Time of the last start.
    pub started_at: Nanos,
    /// Whether the volume had no log then.
    pub was_blank: bool,
    pub crashes: Crashes,
    pub requests: Requests,
    pub clock: Arc<SkewedClock>,
    pub delays: Delays,
    pub raft_bytes_received: u64,
    pub priority: u16,
    /// Disk faults were injected: the process may stop, or fail to start.
    pub may_fail: bool,
    /// Number of ended processes.
    pub incarnation: u64,
    /// Time of its next turn, so that at most one is due.
    pub next_turn: Option<Nanos>,
    /// The member that has run here last.
    pub member_id: u64,
    pub process: Option<Process>,
    pub starting: Option<Starting>,
    pub member: Option<Member>,
}

/// A process within [`startup::start`].
pub(crate) struct Starting {
    // Before the runtime, which it needs when it is dropped.
    future: Pin<Box<dyn Future<Output = Result<Started, Error>>>>,
    runtime: Runtime,
    now: Nanos,
    pub startup_state: Arc<Mutex<Option<StartupState>>>,
}

/// The parts of a running process beside its node.
pub(crate) struct Member {
    pub started: Started,
    pub replacer: Option<Arc<MemberReplacer>>,
    pub archive: Option<Arc<Archive>>,
    /// Hosts from which members have sent messages, by member ID.
    pub routes: BTreeMap<u64, usize>,
    /// Time at which its node started.
    pub since: Nanos,
    /// Whether it has begun without a log.
    pub was_empty: bool,
    /// Whether the checks have seen it serve.
    pub has_served: bool,
}

pub(crate) fn url_of(host: usize) -> String {
    format!("http://h{host}:2380")
}

pub(crate) fn initial_cluster(hosts: impl IntoIterator<Item = usize>) -> String {
    Vec::from_iter(hosts.into_iter().map(|host| format!("h{host}={}", url_of(host)))).join(",")
}

impl Host {
    pub(crate) fn new(number: usize, volume: Volume, rng: Rng) -> Host {
        Host {
            url: url_of(number),
            flags: Flags::default(),
            volume,
            shelf: Vec::new(),
            start_at: None,
            started_at: 0,
            was_blank: false,
            crashes: Crashes::default(),
            requests: Requests::default(),
            clock: Arc::new(SkewedClock::new(0, rng)),
            delays: Delays::default(),
            raft_bytes_received: 0,
            priority: raft_engine::DEFAULT_LEADER_PRIORITY,
            may_fail: false,
            incarnation: 0,
            next_turn: None,
            member_id: 0,
            process: None,
            starting: None,
            member: None,
        }
    }

    pub(crate) fn process(&self) -> Option<&Process> {
        self.process.as_ref()
    }

    pub(crate) fn node(&self) -> Option<&Handle> {
        self.process().map(|process| &process.node)
    }

    /// Returns the node if it serves clients.
    pub(crate) fn serving(&self) -> Option<&Handle> {
        let (node, member) = self.node().zip(self.member.as_ref())?;
        let is_cleared = self.flags.is_earlier || ready(member.started.supervisor.cleared()).is_some();
        (is_cleared && ready(node.ready()).or(ready(node.members().stranded())).is_some()).then_some(node)
    }

    pub(crate) fn settings(&self, config: &SimConfig) -> Settings {
        let mut settings = Settings::default();
        settings.name.clone_from(&self.flags.name);
        settings.peer_urls = vec![self.url.clone()];
        settings.data_dir.clone_from(&self.volume.dir);
        settings.wal_dir = Some(self.volume.wal.clone());
        let listed = self.volume.own_initial_cluster.as_ref();
        settings
            .initial_cluster
            .clone_from(listed.unwrap_or(&self.flags.initial_cluster));
        if self.flags.allows_partial_bootstrap {
            settings.unsafe_allow = [support::Unsafe::PartialBootstrap].into_iter().collect();
        }
        settings.token.clone_from(&self.flags.token);
        settings.is_existing = self.flags.is_existing;
        settings.force_new_cluster = self.flags.force;
        settings.restore_on_start = self.flags.backup.as_ref().is_some_and(|it| it.restore_on_start);
        settings.target_voters = self.flags.replaces.then_some(VOTERS);
        (settings.is_replica, settings.learners_max) = (self.flags.is_replica, config.learners_max());
        (settings.auto_repair, settings.campaigns_early) = (true, true);
        settings
    }

    /// Starts the process.
    pub(crate) fn begin(&mut self, now: Nanos, config: &SimConfig) -> std::io::Result<()> {
        self.crashes.follow(&self.volume.root)?;
        let mut surroundings = Surroundings {
            url: self.url.clone(),
            flags: self.flags.clone(),
            open_store: self.volume.opener(),
            crashes: self.crashes.clone(),
            clock: self.clock.clone(),
            requests: self.requests.clone(),
            startup_state: Arc::default(),
        };
        let settings = self.settings(config);
        self.started_at = now;
        self.volume.has_seen_force_flag |= self.flags.force;
        self.volume.force_flag = match self.volume.force_flag {
            _ if !self.flags.force => volume::ForceFlag::Absent,
            volume::ForceFlag::Absent => volume::ForceFlag::Given,
            used => used,
        };
        let is_decided = self.volume.dir.join("member/restoring/decided").exists();
        self.was_blank = !is_decided && !wal::Wal::exists(&self.volume.wal).unwrap_or(true);
        self.starting = Some(Starting {
            startup_state: surroundings.startup_state.clone(),
            future: Box::pin(
                async move { startup::start(&settings, &mut surroundings, Duration::ZERO).await },
            ),
            runtime: Builder::new_current_thread()
                .enable_time()
                .start_paused(true)
                .build()?,
            now,
        });
        Ok(())
    }

    /// Runs the start until it waits. Returns its result at its end.
    pub(crate) fn continue_start(&mut self, now: Nanos) -> Option<Result<Started, Error>> {
        let Starting {
            future,
            runtime,
            now: before,
            ..
        } = self.starting.as_mut()?;
        let passed = Duration::from_nanos(now - std::mem::replace(before, now));
        self.clock.set(now);
        let result = runtime.block_on(async {
            tokio::time::advance(passed).await;
            tokio::task::yield_now().await;
            ready(future.as_mut())
        })?;
        self.starting = None;
        Some(result)
    }

    pub(crate) fn set_priority(&mut self, priority: u16) {
        self.priority = priority;
        self.node()
            .inspect(|node| node.raft().set_leader_priority(priority));
    }

    pub(crate) fn prepare_node(&mut self, number: usize, started: &Started) -> NodeSetup {
        self.crashes.settle();
        self.volume.load_log();
        self.member_id = started.identity.member.0;
        NodeSetup {
            host: number,
            incarnation: self.incarnation,
            bootstrap: Bootstrap::of(started),
            dir: self.volume.dir.clone(),
            disk: self.volume.disk.clone(),
            stores: self.volume.stores.clone(),
            clock: self.clock.clone(),
        }
    }

    /// Starts the node, as the crate `member` does.
    pub(crate) fn run(
        &mut self,
        setup: &NodeSetup,
        mut started: Started,
        now: Nanos,
        config: &SimConfig,
        outbox: &Outbox,
    ) -> Result<(), Error> {
        let mut archive = None;
        let running = setup.start(now, config, outbox, |options, resources| {
            options.raft.leader_priority = self.priority;
            options.is_replica = self.flags.is_replica;
            resources.name.clone_from(&self.flags.name);
            resources.client_urls = vec![self.url.replace("2380", "2379")];
            resources.force_new_cluster = started.is_forced;
            options.accepted_log_loss = self.flags.accepted_log_loss;
            options.keeps_revision = self.flags.keeps_revision || self.flags.is_earlier;
            archive = self
                .flags
                .backup
                .as_ref()
                .and_then(|_| Archive::new(&resources.registry).ok().map(Arc::new));
            resources.archive = archive.clone().map(::backup::source::log_archive);
        });
        let process = &*self.process.insert(running.map_err(Error::Fault)?);
        self.volume
            .save_log()
            .map_err(|error| Error::Failed(error.to_string()))?;
        started.directory.record_log()?;
        let policy = ReplacementPolicy {
            target_voters: VOTERS,
            replace_after: Duration::from_secs(6),
            learners_max: config.learners_max(),
        };
        let replacer = process.within(|| {
            if !self.flags.is_earlier {
                process.node.supervise(&started.supervisor);
            }
            self.flags
                .replaces
                .then(|| MemberReplacer::start(&process.node, policy))
        });
        if let Some((backup, archive)) = self.flags.backup.clone().zip(archive.clone()) {
            let (supervisor, node) = (started.supervisor.clone(), process.node.clone());
            process.spawn(async move {
                supervisor.cleared().await;
                supervisor.use_marks(backup.marks()).await;
                backup.uploader(archive, node).await;
            });
        }
        self.member = Some(Member {
            archive,
            was_empty: !started.members.is_empty(),
            started,
            replacer,
            routes: BTreeMap::new(),
            since: now,
            has_served: false,
        });
        Ok(())
    }

    /// Returns the reason why the running process ends by itself, if it does.
    pub(crate) fn outcome(&self) -> Option<Error> {
        let (process, member) = self.process().zip(self.member.as_ref())?;
        match process.outcome() {
            Some(_) if process.node.is_removed() => Some(Error::Removed),
            Some(Ok(())) => Some(Error::Failed("the node stopped without an error".to_owned())),
            Some(Err(_)) if process.node.maintenance().damage().is_some() => {
                Some(Error::Failed("the store is corrupt".to_owned()))
            }
            Some(Err(error)) => Some(Error::Fault(Fault::of(
                &error,
                format!("the node stopped: {error}"),
            ))),
            None => ready(member.started.supervisor.failed()).or_else(|| {
                let damage = ready(process.node.maintenance().needs_repair())?;
                Some(Error::Failed(format!("the store is corrupt: {}", damage.reason)))
            }),
        }
    }

    /// Ends the process. With `power`, unsynced data in the page cache is lost as well.
    pub(crate) fn kill(&mut self, power: bool, rng: &mut Rng) -> std::io::Result<()> {
        let (volume, delays) = (&mut self.volume, &mut self.delays);
        if let Some(member) = self.member.take() {
            volume.last_founding = member.started.supervisor.stage().borrow().id();
        }
        (self.starting, self.process, self.start_at) = (None, None, None);
        self.incarnation += 1;
        (
            delays.paused_until,
            delays.freeze,
            delays.stalled_until,
            delays.store_stalled_until,
        ) = (0, None, 0, 0);
        volume
            .stores
            .crash(if rng.percent(33) { 0 } else { rng.index(70) });
        self.requests.0.lock().clear();
        if volume.has_node {
            volume.disk = if power {
                volume.disk.after_power_failure(rng)
            } else {
                volume.disk.after_kill()
            };
            volume.save_log()?;
            volume.forget_unlogged_writes();
            volume.has_node = false;
        }
        Ok(())
    }
}

/// Returns the result of a future if it has one now.
pub(crate) fn ready<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

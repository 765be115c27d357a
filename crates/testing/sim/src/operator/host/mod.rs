//! A machine with an address, flags and a volume. It plays the part of the crate `member` and of a service manager.

pub mod backup;
pub mod environment;
mod flags;
pub mod stops;
pub mod volume;

pub use flags::Flags;

use self::environment::{Requests, Surroundings};
use self::volume::Volume;
use super::crashes::Crashes;
use crate::config::SimConfig;
use crate::world::machine::{Machine, Process};
use crate::world::rng::Rng;
use crate::world::time::{Nanos, SECOND, SkewedClock};
use crate::world::transport::Outbox;
use archive::Archive;
use membership::ReplacementPolicy;
use node::{Bootstrap, Handle, MemberReplacer};
use parking_lot::Mutex;
use startup::{Error, Lobby, Settings, Started};
use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The `--target-voters` of runs with automatic replacement, and the size that the operator maintains.
pub const VOTERS: usize = 3;
/// The `--max-learners` of all members.
const LEARNERS_MAX: usize = 2;

pub struct Host {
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
    pub outbox: Outbox,
    pub machine: Machine,
    pub starting: Option<Starting>,
    pub member: Option<Member>,
}

/// A process within [`startup::start`].
pub struct Starting {
    // Before the runtime, which it needs when it is dropped.
    future: Pin<Box<dyn Future<Output = Result<Started, Error>>>>,
    runtime: Runtime,
    now: Nanos,
    pub lobby: Arc<Mutex<Option<Lobby>>>,
}

/// The parts of a running process beside its node.
pub struct Member {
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
    /// Whether the checks have seen its state.
    pub was_seen: bool,
}

pub fn url_of(host: usize) -> String {
    format!("http://h{host}:2380")
}

impl Host {
    pub fn new(number: usize, volume: Volume, rng: Rng) -> Host {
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
            outbox: Outbox::default(),
            machine: Machine {
                clock: Arc::new(SkewedClock::new(0, rng)),
                ..Machine::blank()
            },
            starting: None,
            member: None,
        }
    }

    pub fn process(&self) -> Option<&Process> {
        self.machine.process.as_ref()
    }

    pub fn node(&self) -> Option<&Handle> {
        self.process().map(|process| &process.node)
    }

    /// Returns the node if it serves clients.
    pub fn serving(&self) -> Option<&Handle> {
        let (node, member) = self.node().zip(self.member.as_ref())?;
        let is_cleared = self.flags.is_earlier || ready(member.started.supervisor.cleared()).is_some();
        (is_cleared && ready(node.ready()).or(ready(node.stranded())).is_some()).then_some(node)
    }

    fn settings(&self) -> Settings {
        let mut settings = Settings::default();
        settings.name.clone_from(&self.flags.name);
        settings.peer_urls = vec![self.url.clone()];
        settings.data_dir.clone_from(&self.volume.dir);
        settings.wal_dir = Some(self.volume.wal.clone());
        settings.initial_cluster.clone_from(&self.flags.initial_cluster);
        settings.token.clone_from(&self.flags.token);
        settings.is_existing = self.flags.is_existing;
        settings.force_new_cluster = self.flags.force;
        settings.restore_on_start = self.flags.backup.as_ref().is_some_and(|it| it.restore_on_start);
        settings.target_voters = self.flags.replaces.then_some(VOTERS);
        (settings.is_replica, settings.learners_max) = (self.flags.is_replica, LEARNERS_MAX);
        (settings.auto_repair, settings.campaigns_early) = (true, true);
        settings
    }

    /// Starts the process.
    pub fn begin(&mut self, now: Nanos) -> std::io::Result<()> {
        self.crashes.follow(&self.volume.root)?;
        let mut surroundings = Surroundings {
            url: self.url.clone(),
            flags: self.flags.clone(),
            open_store: self.volume.opener(),
            crashes: self.crashes.clone(),
            clock: self.machine.clock.clone(),
            requests: self.requests.clone(),
            lobby: Arc::default(),
        };
        let settings = self.settings();
        self.started_at = now;
        let is_decided = self.volume.dir.join("member/restoring/decided").exists();
        self.was_blank = !is_decided && !wal::Wal::exists(&self.volume.wal).unwrap_or(true);
        self.starting = Some(Starting {
            lobby: surroundings.lobby.clone(),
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
    pub fn continue_start(&mut self, now: Nanos) -> Option<Result<Started, Error>> {
        let Starting {
            future,
            runtime,
            now: before,
            ..
        } = self.starting.as_mut()?;
        let passed = Duration::from_nanos(now - std::mem::replace(before, now));
        self.machine.clock.set(now);
        let result = runtime.block_on(async {
            tokio::time::advance(passed).await;
            tokio::task::yield_now().await;
            ready(future.as_mut())
        })?;
        self.starting = None;
        Some(result)
    }

    /// Starts the node, as the crate `member` does.
    pub fn run(&mut self, mut started: Started, now: Nanos, config: &SimConfig) -> Result<(), Error> {
        self.crashes.settle();
        let machine = &mut self.machine;
        (machine.id, machine.bootstrap) = (started.identity.member.0, Bootstrap::of(&started));
        (machine.dir, machine.stores) = (self.volume.dir.clone(), self.volume.stores.clone());
        let mut archive = None;
        let running = machine.start_with(now, config, &self.outbox, |options| {
            (options.wal_files, options.wal_dir) = (None, Some(self.volume.wal.clone()));
            options.name.clone_from(&self.flags.name);
            options.client_urls = vec![self.url.replace("2380", "2379")];
            options.force_new_cluster = started.is_forced;
            options.learners_max = LEARNERS_MAX;
            archive = self
                .flags
                .backup
                .as_ref()
                .and_then(|_| Archive::new(&options.registry).ok().map(Arc::new));
            options.archive = archive.clone().map(archive_source::log_archive);
        });
        running.map_err(|error| Error::Failed(error.to_string()))?;
        started.directory.record_log()?;
        let Some(process) = &machine.process else {
            return Ok(());
        };
        if self.flags.is_replica {
            process.node.serve_as_replica();
        }
        let policy = ReplacementPolicy {
            target_voters: VOTERS,
            replace_after: Duration::from_secs(6),
            learners_max: LEARNERS_MAX,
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
            was_seen: false,
        });
        Ok(())
    }

    /// Returns the reason why the running process ends by itself, if it does.
    pub fn outcome(&self) -> Option<Error> {
        let (process, member) = self.process().zip(self.member.as_ref())?;
        match process.outcome() {
            Some(Ok(())) => Some(Error::Removed),
            Some(Err(_)) if process.node.damage().is_some() => {
                Some(Error::Failed("the store is corrupt".to_owned()))
            }
            Some(Err(error)) => Some(Error::Failed(format!("the node stopped: {error}"))),
            None => ready(member.started.supervisor.failed()).or_else(|| {
                let damage = ready(process.node.needs_repair())?;
                Some(Error::Failed(format!("the store is corrupt: {}", damage.reason)))
            }),
        }
    }

    /// Ends the process after an error. The service manager starts it again, unless it was removed.
    pub fn fail(&mut self, error: &Error, now: Nanos, kept: usize) -> Result<bool, Error> {
        let damage = self.node().and_then(Handle::damage);
        self.kill(kept);
        self.crashes.settle();
        self.start_at = match error {
            Error::Removed => None,
            Error::Restart => Some(now),
            _ => Some(now + SECOND),
        };
        startup::begin_repair(
            &self.settings(),
            &self.volume.opener(),
            (damage, &error.to_string()),
            0,
        )
    }

    /// Ends the process. Its store keeps `kept` batches after the last flush.
    pub fn kill(&mut self, kept: usize) {
        (self.starting, self.member, self.machine.process) = (None, None, None);
        self.volume.stores.crash(kept);
        self.volume.stores.take_applied_digests();
        self.requests.0.lock().clear();
        self.outbox.take();
    }
}

/// Returns the result of a future if it has one now.
pub fn ready<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

//! Simulation of one run: hosts, network, clients and faults, driven by a queue of events ordered by true time.

mod faults;
mod finish;
mod histories;
mod lifecycle;
mod network;
mod peers;
mod processes;
mod queue;
pub(crate) mod repairs;
mod scenarios;

use crate::config::SimConfig;
use crate::crashes::CrashImageRecorder;
use crate::host::Host;
use crate::host::environment::Request;
use crate::host::volume::{LOG_DIRS, Volume};
use crate::oracle::{Check, Digests, Violation};
use crate::totals::Totals;
use crate::trace::EventTrace;
use crate::world::net::Net;
use crate::world::rng::Rng;
use crate::world::time::{Nanos, SECOND, SkewedClock};
use crate::world::transport::{Envelope, Outbox};
use histories::Histories;
use parking_lot::Mutex;
use queue::Queue;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Time at which a run begins, so that checks can look back.
const BEGIN: Nanos = 10 * SECOND;

/// Event of the simulation. Kept small because the queue moves its elements.
pub(crate) enum Event {
    /// A host runs what is due.
    Turn(usize),
    /// A process completes a log write. Contains its host and its incarnation.
    Written(usize, u64),
    /// A process completes an apply.
    Applied(usize, u64),
    /// A message arrives that was sent at this time.
    Arrives(Box<Envelope>, Nanos),
    /// A request of the first host's start or supervisor arrives at the second host.
    Request(usize, usize, Box<Request>),
    /// Clients run what is due.
    Clients,
    /// The next fault is injected.
    Fault,
    /// The transport of the first host reports that the second one is down.
    Down(usize, usize),
}

/// A change of a host's process. A plot can examine the host before the change is carried out.
pub(crate) enum Transition {
    /// The start has succeeded, and the node is next.
    Started(Box<startup::Started>),
    /// The process ends by itself.
    Failed(startup::Error),
    /// A planned crash has struck.
    Crashed,
}

/// State of one run.
pub(crate) struct Simulation {
    /// True time.
    pub now: Nanos,
    pub config: SimConfig,
    pub rng: Rng,
    queue: Queue,
    pub hosts: Vec<Host>,
    pub net: Net,
    pub outbox: Outbox,
    /// The clock of the backup destinations.
    pub clock: Arc<SkewedClock>,
    /// The clients and the oracles.
    pub histories: Histories,
    pub digests: Digests,
    /// Time until which the clients send nothing.
    pub quiet_until: Nanos,
    healed: bool,
    /// Whether orderly stops take the place of kills.
    stops_in_order: bool,
    transition: Option<(usize, Transition)>,
    violation: Option<Violation>,
    /// Captures crash images, if the run tests crash points.
    pub recorder: Option<Arc<CrashImageRecorder>>,
    pub trace: Arc<Mutex<EventTrace>>,
    pub totals: Totals,
    log_dir: &'static str,
    files: u64,
    // After the hosts, whose files it removes.
    dir: tempfile::TempDir,
}

impl Simulation {
    /// Creates empty hosts without flags.
    pub(crate) fn new(seed: u64, config: SimConfig) -> io::Result<Simulation> {
        let mut rng = Rng::new(seed).fork(1);
        let mut sim = Simulation {
            now: BEGIN,
            log_dir: rng.pick::<&str>(&LOG_DIRS),
            rng,
            stops_in_order: config.plot == crate::plot::Plot::Faults && seed.is_multiple_of(4),
            config,
            queue: Queue::default(),
            hosts: Vec::new(),
            net: Net::default(),
            outbox: Outbox::default(),
            clock: Arc::new(SkewedClock::new(0, Rng::new(0))),
            histories: Histories::default(),
            digests: Digests::default(),
            quiet_until: 0,
            healed: false,
            transition: None,
            violation: None,
            recorder: None,
            trace: Arc::default(),
            totals: Totals::default(),
            files: 0,
            dir: scratch()?,
        };
        sim.net.noisy = true;
        sim.outbox
            .asks_capabilities
            .store(sim.config.replicas > 0, std::sync::atomic::Ordering::Relaxed);
        for _ in 0..sim.config.members {
            let host = sim.add_host()?;
            if seed % 4 == 1 {
                sim.hosts[host].crashes.remove_links();
            }
        }
        sim.schedule(BEGIN, Event::Clients);
        sim.schedule(BEGIN, Event::Fault);
        Ok(sim)
    }

    pub(crate) fn new_path(&mut self) -> PathBuf {
        self.files += 1;
        self.dir.path().join(self.files.to_string())
    }

    pub(crate) fn new_volume(&mut self) -> io::Result<Volume> {
        Volume::empty(self.new_path(), self.log_dir)
    }

    /// Adds a line to the trace.
    pub(crate) fn record(&self, line: &str) {
        self.trace
            .lock()
            .record(self.now, &line.replace(&*self.dir.path().to_string_lossy(), ""));
    }

    pub(crate) fn count(&mut self, name: &'static str) {
        self.totals.count(name, 1);
    }

    /// Keeps the violation if it is the first.
    fn check(&mut self, check: Check) {
        self.violation = self.violation.take().or(check.err());
    }

    fn schedule(&mut self, at: Nanos, event: Event) {
        self.queue.push(at, event);
    }

    pub(crate) fn run_for(&mut self, time: Nanos) -> Check {
        let until = self.now + time;
        while let Some((host, transition)) = self.advance(until)? {
            self.carry_out(host, transition)?;
        }
        Ok(())
    }

    /// Runs until a time, a violation, or a transition. The caller must pass that to [`Self::carry_out`].
    pub(crate) fn advance(&mut self, until: Nanos) -> Result<Option<(usize, Transition)>, Violation> {
        while self.violation.is_none() && self.transition.is_none() {
            let next = self.queue.pop_until(until);
            self.now = next.as_ref().map_or(until, |(at, _)| *at);
            self.clock.set(self.now);
            let Some((at, event)) = next else { break };
            self.recorder.iter().for_each(|recorder| recorder.set_time(at));
            self.handle(event);
            self.recorder.iter().for_each(|recorder| recorder.turn());
            self.deliver_outbox();
        }
        self.violation.take().map_or(Ok(self.transition.take()), Err)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Turn(host) => {
                if self.hosts[host].next_turn.take_if(|at| *at == self.now).is_some() {
                    self.turn(host);
                }
            }
            Event::Written(host, incarnation) | Event::Applied(host, incarnation)
                if incarnation != self.hosts[host].incarnation => {}
            Event::Written(host, _) => self.on_written(host),
            Event::Applied(host, _) => self.on_applied(host),
            Event::Arrives(envelope, sent) => self.deliver(envelope, sent),
            Event::Request(from, to, request) => self.deliver_request(from, to, request),
            Event::Clients => {
                (0..self.histories.all.len()).for_each(|history| self.run_clients(history));
                self.schedule(self.now + self.config.turn_interval() / 2, Event::Clients);
            }
            Event::Fault => self.next_fault(),
            Event::Down(host, other) => {
                if let Some(node) = self.hosts[host]
                    .node()
                    .filter(|_| self.hosts[host].delays.paused_until <= self.now)
                {
                    node.raft().report_down(self.hosts[other].member_id);
                    self.wake(host, self.now);
                }
            }
        }
    }
}

/// Creates a directory for real files, in memory if possible.
fn scratch() -> std::io::Result<tempfile::TempDir> {
    let memory = Path::new("/dev/shm");
    let made = tempfile::Builder::new().prefix("quorate-sim-").tempdir_in(memory);
    made.or_else(|_| tempfile::tempdir())
}

//! Simulation of one run: machines, network, clients and faults, driven by a queue of events ordered by true time.

mod faults;
mod finish;
mod network;
mod processes;
mod queue;
pub(crate) mod repairs;
mod scenarios;

use crate::clients::{Clients, SharedState};
use crate::config::{STARTED_BY, SimConfig};
use crate::crashes::CrashImageRecorder;
use crate::oracle::{CommitChecker, DurabilityChecker, Violation};
use crate::totals::Totals;
use crate::world::machine::{Machine, bootstrap};
use crate::world::net::Net;
use crate::world::rng::Rng;
use crate::world::time::{MILLI, Nanos, SECOND};
use crate::world::transport::{Envelope, Outbox};
use parking_lot::Mutex;
use queue::Queue;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// Interval between two turns of an idle process. Its timers can be late by as much.
const TURN_INTERVAL: Nanos = 10 * MILLI;

/// Event of the simulation. Kept small because the queue moves its elements.
pub(crate) enum Event {
    /// A process runs what is due.
    Turn(u64),
    /// A process completes a log write. Contains the machine's ID and the incarnation of the process.
    Written(u64, u64),
    /// A process completes an apply.
    Applied(u64, u64),
    /// A message arrives.
    Arrives(Box<Envelope>),
    /// Clients run what is due.
    Clients,
    /// The next fault is injected.
    Fault,
    /// The process of a machine starts.
    Start(u64),
    /// A paused process resumes.
    Resume(u64),
    /// The transport of the first member reports that the second one is down.
    Down(u64, u64),
}

/// State of one run.
pub struct Simulation {
    /// True time.
    pub now: Nanos,
    pub(crate) config: SimConfig,
    pub(crate) rng: Rng,
    queue: Queue,
    /// Time of the next scheduled turn of each process, so that at most one is due.
    next_turns: BTreeMap<u64, Nanos>,
    pub(crate) machines: BTreeMap<u64, Machine>,
    pub(crate) net: Net,
    outbox: Outbox,
    /// State shared with the clients.
    pub shared: Arc<Mutex<SharedState>>,
    clients: Option<Clients>,
    clients_at: Option<Nanos>,
    dir: tempfile::TempDir,
    pub(crate) healed: bool,
    /// Leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// Number of snapshots since the end of the faults, by receiver and its term.
    late_snapshots: BTreeMap<(u64, u64), u64>,
    durability: DurabilityChecker,
    commits: CommitChecker,
    /// Captures crash images, if the run tests crash points.
    recorder: Option<Arc<CrashImageRecorder>>,
    /// Statistics.
    pub totals: Totals,
}

impl Simulation {
    /// Creates the cluster and its clients for a seed. `config` replaces the configuration that the seed would choose.
    pub fn new(seed: u64, config: Option<SimConfig>) -> std::io::Result<Simulation> {
        let mut rng = Rng::new(seed);
        let chosen = SimConfig::choose(&mut rng);
        let config = config.unwrap_or_else(|| match seed % 4 == 3 && chosen.faulty_member.is_none() {
            true => chosen.with_replicas(1 + seed / 4 % 3),
            false => chosen,
        });
        let outbox = Outbox::default();
        outbox
            .has_replicas
            .store(config.replicas > 0, std::sync::atomic::Ordering::Relaxed);
        let shared = Arc::new(Mutex::new(SharedState::new(outbox.clone())));
        let mut simulation = Simulation {
            now: 0,
            rng: rng.fork(1),
            queue: Queue::default(),
            next_turns: BTreeMap::new(),
            machines: BTreeMap::new(),
            net: Net::default(),
            outbox,
            clients: None,
            clients_at: None,
            dir: scratch()?,
            healed: false,
            leaders: BTreeMap::new(),
            late_snapshots: BTreeMap::new(),
            durability: DurabilityChecker::default(),
            commits: CommitChecker::default(),
            recorder: None,
            totals: Totals {
                seeds: 1,
                ..Totals::default()
            },
            shared,
            config,
        };
        simulation.net.noisy = true;
        simulation.shared.lock().faulty_member = simulation.config.faulty_member;
        for id in 1..=simulation.config.members {
            let boot = bootstrap(id, simulation.config.members);
            simulation.add_machine(id, boot);
            let at = simulation.rng.below(STARTED_BY);
            simulation.schedule(at, Event::Start(id));
        }
        simulation.shared.lock().endpoints = simulation.machines.keys().copied().collect();
        let mut rng = rng.fork(2);
        let clients = Clients::start(simulation.shared.clone(), &simulation.config, &mut rng)?;
        simulation.clients = Some(clients);
        simulation.schedule(0, Event::Clients);
        let first = simulation.rng.within(SECOND, 4 * SECOND);
        simulation.schedule(first, Event::Fault);
        Ok(simulation)
    }

    /// Starts to capture crash images of all machines. Must be called before the first event.
    pub fn attach(&mut self, recorder: Arc<CrashImageRecorder>) {
        for machine in self.machines.values() {
            recorder.watch(machine);
        }
        self.recorder = Some(recorder);
    }

    /// Removes the recorder. Returns the number of crash points that it captured.
    pub fn detach(&mut self) -> u64 {
        self.recorder.take().map_or(0, |recorder| recorder.points())
    }

    /// Adds a line to the trace.
    pub fn record(&mut self, line: &str) {
        self.shared.lock().record(line);
    }

    pub(crate) fn schedule(&mut self, at: Nanos, event: Event) {
        self.queue.push(at, event);
    }

    /// Runs until a time or the first violation.
    pub fn run_until(&mut self, until: Nanos) -> Result<(), Violation> {
        while let Some((at, event)) = self.queue.pop_until(until) {
            self.now = at;
            self.shared.lock().now = at;
            self.totals.events += 1;
            if let Some(recorder) = &self.recorder {
                recorder.set_time(at);
            }
            self.handle(event);
            if let Some(recorder) = &self.recorder {
                recorder.turn();
            }
            self.deliver_outbox();
            if let Some(violation) = self.shared.lock().violation.clone() {
                return Err(violation);
            }
        }
        self.now = self.now.max(until);
        self.shared.lock().now = self.now;
        Ok(())
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Turn(id) => {
                if self.next_turns.get(&id) == Some(&self.now) {
                    self.next_turns.remove(&id);
                    self.run_process(id);
                }
            }
            Event::Written(id, incarnation) => self.on_written(id, incarnation),
            Event::Applied(id, incarnation) => self.on_applied(id, incarnation),
            Event::Arrives(envelope) => self.deliver(envelope),
            Event::Clients => {
                if self.clients_at.is_none_or(|at| at <= self.now) {
                    self.clients_at = None;
                    self.run_clients();
                }
            }
            Event::Fault => self.next_fault(),
            Event::Start(id) => self.start(id),
            Event::Down(id, other) => {
                let machine = self
                    .machines
                    .get(&id)
                    .filter(|machine| machine.is_awake(self.now));
                if let Some(process) = machine.and_then(|machine| machine.process.as_ref()) {
                    process.node.raft().report_down(other);
                    self.wake(id, self.now);
                }
            }
            Event::Resume(id) => {
                self.record(&format!("m{id:x} resumes"));
                self.wake(id, self.now);
            }
        }
    }
}

/// Creates a directory for real files, in memory if possible.
pub(crate) fn scratch() -> std::io::Result<tempfile::TempDir> {
    let memory = Path::new("/dev/shm");
    let made = tempfile::Builder::new().prefix("quorate-sim-").tempdir_in(memory);
    made.or_else(|_| tempfile::tempdir())
}

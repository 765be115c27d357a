//! Runs [`InlineWork`] in a cluster of two real engines. Their clocks stand still, so no tick makes up for a lost wake-up,
//! and shuttle reports it as a deadlock.

use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use shuttle::rand::{Rng, thread_rng};
use shuttle::scheduler::RandomScheduler;
use shuttle::thread::{self, JoinHandle};
use wal::{MemoryDir, Wal};

use crate::engine::sync::seeded_bugs::{self, SeededBug};
use crate::engine::sync::{Condvar, Mutex};
use crate::engine::workers::queue::Queue;
use crate::{
    AppliedPosition, Bootstrap, Checkpoint, CommittedEntry, ConfChangeResult, Engine, EngineParts, Handle,
    InlineWork, MachineError, Member, Options, StateMachine, Transport,
};

const IDS: [u64; 2] = [1, 2];

/// Catches a job for which no thread is woken, a log that waits behind a hanging store, and a job that outlives `stop`.
#[test]
fn two_engines_apply_every_proposal() {
    check_cluster(schedules());
}

/// Each bug must show within a fifth of the default schedules, so that the test above does not depend on a lucky seed.
#[test]
fn seeded_bugs_are_found() {
    for (bug, symptom) in [
        (SeededBug::ForgetsOtherEngine, "deadlock"),
        (SeededBug::CollectsForTwoEngines, "deadlock"),
        (SeededBug::DropsWithoutWake, "deadlock"),
        (SeededBug::StopsDuringInlineJob, "still open"),
    ] {
        seeded_bugs::set(Some(bug));
        let outcome = std::panic::catch_unwind(|| check_cluster(100));
        seeded_bugs::set(None);
        let Err(panic) = outcome else {
            panic!("{bug:?} was not found");
        };
        let message = panic.downcast_ref::<String>().expect("a formatted message");
        assert!(message.contains(symptom), "{bug:?}: {message}");
    }
}

/// These schedules are far longer than those of the other tests, but the rarest seeded bug shows in about one of four.
fn schedules() -> usize {
    super::schedules().div_ceil(200)
}

fn check_cluster(schedules: usize) {
    let mut config = shuttle::Config::new();
    // One engine's raft loop can run inside that of the other.
    config.stack_size = 1 << 20;
    let dir = tempfile::tempdir().expect("a temporary directory");
    let scheduler = RandomScheduler::new_from_seed(0, schedules);
    shuttle::Runner::new(scheduler, config).run(move || run_cluster(dir.path()));
}

fn run_cluster(dir: &Path) {
    let nodes = IDS.map(|_| Arc::new(Node::default()));
    let [leader, follower] = &nodes;
    let mut threads = leader.start(IDS[0], follower, dir);
    threads.extend(follower.start(IDS[1], leader, dir));
    // A member campaigns only after it has applied the initial configuration.
    while leader.engine().status().peers.len() < IDS.len() {
        thread::yield_now();
    }
    leader.engine().campaign();

    // Only lone entries run inline, and a later entry would make up for a lost wake-up.
    for count in 1..=2 {
        threads.push(nodes[thread_rng().gen_range(0..nodes.len())].propose(count));
        leader.store.wait_for(count);
        follower.store.wait_for(count);
    }

    // The leader needs the follower's log for each commit, whichever thread is stuck in the follower's store.
    follower.store.set_hanging(true);
    for count in 3..=4 {
        threads.push(leader.propose(count));
        leader.store.wait_for(count);
    }
    follower.store.set_hanging(false);
    follower.store.wait_for(4);

    // `stop` must wait for the store, even if the thread in it is not one of the engine's.
    follower.store.set_hanging(true);
    threads.push(leader.propose(5));
    follower.store.wait_for(5);
    let recovering = follower.clone();
    threads.push(thread::spawn(move || {
        // Gives the engine's own threads time to end.
        for _ in 0..thread_rng().gen_range(0..300) {
            thread::yield_now();
        }
        recovering.store.set_hanging(false);
    }));
    follower.stop();
    leader.stop();
    for thread in threads {
        thread.join().expect("no panic");
    }
}

#[derive(Default)]
struct Node {
    engine: OnceLock<Handle>,
    store: Arc<Store>,
    inbox: Queue<Vec<Bytes>>,
    /// Held by the thread that reads the inbox, which keeps the messages in order.
    reading: Mutex<()>,
}

impl Node {
    /// Starts the engine. Returns the threads that deliver its messages to `peer`.
    fn start(&self, id: u64, peer: &Arc<Node>, dir: &Path) -> Vec<JoinHandle<()>> {
        let mut options = Options::new(id, id, dir.join(id.to_string()));
        let now = (options.clock)();
        options.clock = Arc::new(move || now);
        options.on_fault = Arc::new(|fault| panic!("{fault}"));
        let log_options = wal::Options {
            segment_bytes: 16 << 10,
            background: false,
            fsync: false,
        };
        let members = IDS.map(|id| Member {
            id,
            context: Bytes::new(),
        });
        let is_direct = thread_rng().gen_bool(0.5);
        let parts = EngineParts {
            options,
            bootstrap: Bootstrap::New(members.into()),
            wal: Wal::create_in(Arc::new(MemoryDir::new()), b"", log_options).expect("a log"),
            recovered: None,
            machine: Box::new(Machine {
                position: AppliedPosition::default(),
                store: self.store.clone(),
            }),
            transport: Arc::new(Link {
                peer: Arc::downgrade(peer),
                is_direct,
            }),
        };
        let engine = Engine::start(parts).expect("an engine");
        self.engine.get_or_init(|| engine);
        if is_direct {
            return Vec::new();
        }
        let spawn_receiver = |_| {
            let peer = peer.clone();
            thread::spawn(move || peer.receive())
        };
        (0..=InlineWork::BLOCKED_THREADS_MAX)
            .map(spawn_receiver)
            .collect()
    }

    fn engine(&self) -> &Handle {
        self.engine.get().expect("the engine has started")
    }

    /// Proposes on a new thread, because inline work can hang.
    fn propose(&self, number: u8) -> JoinHandle<()> {
        let engine = self.engine().clone();
        thread::spawn(move || {
            let proposal = Bytes::from(vec![number]);
            let work = InlineWork::collect(|| engine.propose(vec![proposal]).expect("the engine runs"));
            if thread_rng().gen_bool(0.7) {
                work.run();
            } else {
                drop(work);
            }
        })
    }

    /// Works like the receiving threads of the crate `peer`.
    fn receive(&self) {
        loop {
            let reading = self.reading.lock();
            let Some(batches) = self.inbox.take() else {
                return;
            };
            let work = InlineWork::collect(|| batches.into_iter().for_each(|batch| self.deliver(batch)));
            drop(reading);
            work.run();
        }
    }

    fn deliver(&self, messages: Vec<Bytes>) {
        // Fails once the engine has stopped.
        let _ = self.engine().step_all(messages);
    }

    fn stop(&self) {
        self.engine().stop();
        let id = self.engine().id();
        assert_eq!(Arc::strong_count(&self.store), 1, "store {id} is still open");
        self.inbox.close();
    }
}

struct Link {
    peer: Weak<Node>,
    /// Whether the sender calls the other engine itself, so that one thread meets the jobs of both.
    is_direct: bool,
}

impl Transport for Link {
    fn send(&self, _: u64, messages: Vec<Bytes>) {
        let peer = self.peer.upgrade().expect("nodes outlive all threads");
        if self.is_direct {
            peer.deliver(messages);
        } else {
            peer.inbox.push(messages);
        }
    }

    fn send_snapshot(&self, _: u64, _: Bytes, _: Checkpoint) {
        unreachable!("the log is never released");
    }
}

#[derive(Default)]
struct Store {
    state: Mutex<StoreState>,
    changed: Condvar,
}

#[derive(Default)]
struct StoreState {
    commands: u8,
    is_hanging: bool,
}

impl Store {
    fn apply(&self, number: u8) {
        let mut state = self.state.lock();
        state.commands += 1;
        assert_eq!(number, state.commands, "each command is applied once, in order");
        self.changed.notify_all();
        while state.is_hanging {
            self.changed.wait(&mut state);
        }
    }

    fn set_hanging(&self, is_hanging: bool) {
        self.state.lock().is_hanging = is_hanging;
        self.changed.notify_all();
    }

    /// Waits until this many commands have reached the store, even if it hangs in the last one.
    fn wait_for(&self, commands: u8) {
        let mut state = self.state.lock();
        while state.commands < commands {
            self.changed.wait(&mut state);
        }
    }
}

struct Machine {
    position: AppliedPosition,
    store: Arc<Store>,
}

impl StateMachine for Machine {
    fn applied(&self) -> AppliedPosition {
        self.position.clone()
    }

    fn apply(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, MachineError> {
        for entry in group {
            self.position.index = entry.index();
            self.position.term = entry.term();
            match entry {
                CommittedEntry::Command { data, .. } => self.store.apply(data[0]),
                CommittedEntry::ConfChange { configuration, .. } => {
                    self.position.configuration = configuration.expect("a valid change");
                }
                CommittedEntry::Empty { .. } => {}
            }
        }
        Ok(ConfChangeResult::Accepted)
    }

    fn durable(&self) -> u64 {
        0
    }

    /// As in a member, an entry can then be written and applied at the same time.
    fn can_hold_writes(&self) -> bool {
        true
    }

    fn checkpoint(&mut self, _: &Path) -> Result<(), MachineError> {
        unreachable!("the log is never released")
    }

    fn install(&mut self, _: &Path, _: &AppliedPosition) -> Result<(), MachineError> {
        unreachable!("the log is never released")
    }
}

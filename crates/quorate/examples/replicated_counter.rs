// A counter that is replicated on three Raft engines in one process, and survives the loss of its leader.
//
// An application supplies two things: a `StateMachine` that applies committed commands, and a `Transport` that carries
// messages between members. This example leaves out restarts, and the snapshots that a member needs once it has fallen
// thousands of entries behind.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use quorate::Bytes;
use quorate::raft::{
    AppliedPosition, Bootstrap, Checkpoint, CommittedEntry, ConfChangeResult, Engine, EngineParts, Handle,
    MachineError, Member, Options, StateMachine, Transport,
};
use quorate::wal::{Options as WalOptions, Wal};

type Result<T, E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

const MEMBER_IDS: [u64; 3] = [1, 2, 3];
const TIMEOUT: Duration = Duration::from_secs(10);

fn main() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let network = Arc::new(Network::default());
    let mut nodes = Vec::new();
    for id in MEMBER_IDS {
        nodes.push(Node::start(id, &dir.path().join(id.to_string()), &network)?);
    }

    // Any member accepts a proposal: it waits until there is a leader, and forwards the proposal.
    for node in &nodes {
        let value = node.increment()?;
        println!("member {} incremented the counter to {value}", node.engine.id());
    }

    let position = nodes.iter().position(Node::is_leader).ok_or("no leader")?;
    let leader = nodes.remove(position);
    leader.engine.stop();
    println!("stopped the leader, member {}", leader.engine.id());

    // Two of three members are still a majority. They elect a new leader after about a second, and the engine repeats
    // the proposal that it had sent to the old one.
    for node in &nodes {
        let value = node.increment()?;
        println!("member {} incremented the counter to {value}", node.engine.id());
    }

    // The last increment went through the other member, but a linearizable read is sure to see it.
    let value = nodes[0].read()?;
    println!("member {} read {value}", nodes[0].engine.id());
    assert_eq!(value, 5);

    for node in &nodes {
        node.engine.stop();
    }
    Ok(())
}

/// One member of the cluster: an engine and its copy of the counter.
struct Node {
    engine: Handle,
    counter: Arc<Counter>,
}

impl Node {
    fn start(id: u64, dir: &Path, network: &Arc<Network>) -> Result<Node> {
        std::fs::create_dir(dir)?;
        let counter = Arc::new(Counter::default());
        let members = MEMBER_IDS.map(|id| Member {
            id,
            context: Bytes::new(),
        });
        let engine = Engine::start(EngineParts {
            options: Options::new(id, random(), dir.join("snapshots")),
            bootstrap: Bootstrap::New(members.into()),
            wal: Wal::create(&dir.join("wal"), b"counter", WalOptions::default())?,
            recovered: None,
            machine: Box::new(CounterMachine {
                counter: counter.clone(),
                position: AppliedPosition::default(),
            }),
            transport: network.clone(),
        })?;
        network.engines.lock().unwrap().insert(id, engine.clone());
        Ok(Node { engine, counter })
    }

    fn is_leader(&self) -> bool {
        self.engine.leader() == self.engine.id()
    }

    /// Adds one to the counter, and returns the new value. After a timeout, the increment may still take effect.
    fn increment(&self) -> Result<u64> {
        // `propose` does not return the result, so each command carries a unique ID by which the state machine finds its
        // caller. An increment needs no other data.
        let request_id = random();
        let command = Bytes::copy_from_slice(&request_id.to_be_bytes());
        let (sender, receiver) = mpsc::channel();
        self.counter.callers.lock().unwrap().insert(request_id, sender);
        self.engine.propose(vec![command])?;
        Ok(receiver.recv_timeout(TIMEOUT)?)
    }

    /// Returns a value that includes every increment completed before this call, on any member.
    fn read(&self) -> Result<u64> {
        let (sender, receiver) = mpsc::channel();
        // The callback runs once this member has caught up with the leader's commit index.
        self.engine.read_index(Box::new(move |outcome| {
            let _ = sender.send(outcome);
        }));
        receiver.recv_timeout(TIMEOUT)??;
        Ok(self.counter.value.load(Ordering::SeqCst))
    }
}

/// The state that a member's callers share with its state machine.
#[derive(Default)]
struct Counter {
    value: AtomicU64,
    /// The callers that are waiting for a result, by request ID.
    callers: Mutex<HashMap<u64, mpsc::Sender<u64>>>,
}

/// Gets the same entries in the same order on every member.
struct CounterMachine {
    counter: Arc<Counter>,
    position: AppliedPosition,
}

impl StateMachine for CounterMachine {
    fn applied(&self) -> AppliedPosition {
        self.position.clone()
    }

    fn apply(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, MachineError> {
        for entry in group {
            self.position.index = entry.index();
            self.position.term = entry.term();
            match entry {
                CommittedEntry::Command { data, .. } => {
                    let request_id = u64::from_be_bytes(data[..].try_into()?);
                    let value = self.counter.value.fetch_add(1, Ordering::SeqCst) + 1;
                    // Only the member that proposed the command has a caller to answer.
                    if let Some(caller) = self.counter.callers.lock().unwrap().remove(&request_id) {
                        let _ = caller.send(value);
                    }
                }
                // The log begins with one of these for each member. A change is always the last entry of its group.
                CommittedEntry::ConfChange { configuration, .. } => match configuration {
                    Some(configuration) => self.position.configuration = configuration,
                    None => return Ok(ConfChangeResult::Rejected),
                },
                // Each new leader appends one.
                CommittedEntry::Empty { .. } => {}
            }
        }
        Ok(ConfChangeResult::Accepted)
    }

    /// The counter lives only in memory, so the engine must keep the whole log.
    fn durable(&self) -> u64 {
        0
    }

    fn checkpoint(&mut self, _dir: &Path) -> Result<(), MachineError> {
        Err("this example does not support snapshots".into())
    }

    fn install(&mut self, _dir: &Path, _snapshot: &AppliedPosition) -> Result<(), MachineError> {
        Err("this example does not support snapshots".into())
    }
}

/// Delivers messages by calling the receiving engine. A real transport would queue them for a socket.
#[derive(Default)]
struct Network {
    engines: Mutex<HashMap<u64, Handle>>,
}

impl Transport for Network {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        // The receiver may reply on this thread, so the lock must be released before it is called.
        let receiver = self.engines.lock().unwrap().get(&to).cloned();
        if let Some(receiver) = receiver {
            // A stopped engine refuses messages. Raft tolerates their loss.
            let _ = receiver.step_all(messages);
        }
    }

    fn send_snapshot(&self, _to: u64, _message: Bytes, _checkpoint: Checkpoint) {}
}

/// Returns a random number, using only the standard library.
fn random() -> u64 {
    RandomState::new().hash_one(())
}

//! Whole engines with threads, an in-memory log that can lose unsynced data, a recording state machine, and a network
//! of function calls.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use raft_engine::{
    AppliedPosition, Bootstrap, Checkpoint, CommittedEntry, ConfChangeResult, Configuration, Engine,
    EngineParts, Fault, Handle, MachineError, Member, Options, ReadError, StateMachine, Transport,
};
use wal::{MemoryDir, Wal};

use crate::gate::{Gate, GatedDir};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// State of a state machine, visible to the test.
#[derive(Clone, Default)]
pub(crate) struct State {
    pub applied: AppliedPosition,
    pub commands: Vec<Bytes>,
}

/// A state machine that records commands in order.
pub(crate) struct RecordingMachine {
    pub now: Arc<Mutex<State>>,
    pub changed: Arc<Condvar>,
    /// The state that survives a crash.
    pub durable: Arc<Mutex<State>>,
}

impl StateMachine for RecordingMachine {
    fn applied(&self) -> AppliedPosition {
        self.now.lock().applied.clone()
    }

    fn apply(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, MachineError> {
        let mut state = self.now.lock();
        for committed in group {
            assert_eq!(committed.index(), state.applied.index + 1);
            (state.applied.index, state.applied.term) = (committed.index(), committed.term());
            match committed {
                CommittedEntry::Command { data, .. } if data == "poison" => return Err("poisoned".into()),
                CommittedEntry::Command { data, .. } => state.commands.push(data),
                CommittedEntry::ConfChange {
                    configuration: Some(next),
                    ..
                } => state.applied.configuration = next,
                CommittedEntry::ConfChange { .. } => return Ok(ConfChangeResult::Rejected),
                CommittedEntry::Empty { .. } => {}
            }
        }
        self.changed.notify_all();
        Ok(ConfChangeResult::Accepted)
    }

    fn durable(&self) -> u64 {
        // Like a store that flushes often.
        let state = self.now.lock().clone();
        let index = state.applied.index;
        *self.durable.lock() = state;
        index
    }

    fn checkpoint(&mut self, dir: &Path) -> Result<(), MachineError> {
        std::fs::create_dir(dir)?;
        let state = self.now.lock();
        let AppliedPosition {
            index,
            term,
            configuration,
        } = &state.applied;
        std::fs::write(
            dir.join("position"),
            [index.to_be_bytes(), term.to_be_bytes()].concat(),
        )?;
        std::fs::write(dir.join("configuration"), configuration.encode())?;
        let lines: Vec<u8> = state.commands.join(&b'\n');
        std::fs::write(dir.join("commands"), lines)?;
        Ok(())
    }

    fn install(&mut self, dir: &Path, snapshot: &AppliedPosition) -> Result<(), MachineError> {
        let position = std::fs::read(dir.join("position"))?;
        let number = |at: usize| u64::from_be_bytes(position[at..at + 8].try_into().unwrap());
        let configuration = Configuration::decode(&std::fs::read(dir.join("configuration"))?).unwrap();
        let applied = AppliedPosition {
            index: number(0),
            term: number(8),
            configuration,
        };
        assert_eq!(applied, *snapshot);
        let lines = std::fs::read(dir.join("commands"))?;
        let commands = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        let state = State {
            applied,
            commands: commands.map(Bytes::copy_from_slice).collect(),
        };
        *self.durable.lock() = state.clone();
        *self.now.lock() = state;
        self.changed.notify_all();
        Ok(())
    }
}

/// Connects engines by function calls. Messages to missing or disconnected engines are lost.
#[derive(Default)]
pub(crate) struct Network {
    pub engines: Mutex<HashMap<u64, Handle>>,
    pub cut: Mutex<Vec<u64>>,
}

pub(crate) struct TestTransport {
    pub from: u64,
    pub network: Weak<Network>,
    pub folder: PathBuf,
}

impl TestTransport {
    pub(crate) fn to(&self, id: u64) -> Option<Handle> {
        let network = self.network.upgrade()?;
        let cut = network.cut.lock();
        let open = !cut.contains(&id) && !cut.contains(&self.from);
        open.then(|| network.engines.lock().get(&id).cloned())?
    }

    pub(crate) fn own(&self) -> Option<Handle> {
        self.network.upgrade()?.engines.lock().get(&self.from).cloned()
    }
}

impl Transport for TestTransport {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        if let Some(engine) = self.to(to) {
            let _ = engine.step_all(messages);
        } else if let Some(own) = self.own() {
            own.report_unreachable(to);
        }
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let Some(own) = self.own() else { return };
        let Some(engine) = self.to(to) else {
            return own.report_snapshot(to, false);
        };
        let dir = self.folder.join(format!("receive-{to}-{}", checkpoint.index()));
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir(&dir).unwrap();
        for file in std::fs::read_dir(checkpoint.path()).unwrap() {
            let file = file.unwrap();
            std::fs::copy(file.path(), dir.join(file.file_name())).unwrap();
        }
        own.report_snapshot(to, engine.install_snapshot(message, dir).is_ok());
    }
}

/// Everything of a member that outlives its process.
pub(crate) struct Machine {
    pub id: u64,
    pub dir: MemoryDir,
    pub gate: Arc<Gate>,
    pub durable: Arc<Mutex<State>>,
    pub now: Arc<Mutex<State>>,
    pub changed: Arc<Condvar>,
    pub boots: u64,
    pub faults: Arc<Mutex<Vec<String>>>,
}

pub(crate) struct Cluster {
    pub network: Arc<Network>,
    pub machines: Vec<Machine>,
    pub folder: tempfile::TempDir,
    pub tune: fn(&mut Options),
}

impl Cluster {
    pub(crate) fn new(count: u64, tune: fn(&mut Options)) -> Self {
        let mut cluster = Self {
            network: Arc::default(),
            machines: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
            tune,
        };
        let members: Vec<Member> = (1..=count)
            .map(|id| Member {
                id,
                context: format!("member {id}").into(),
            })
            .collect();
        for id in 1..=count {
            cluster.add(id);
            cluster.boot(id, Bootstrap::New(members.clone()));
        }
        cluster
    }

    pub(crate) fn add(&mut self, id: u64) {
        self.machines.push(Machine {
            id,
            dir: MemoryDir::new(),
            gate: Arc::default(),
            durable: Arc::default(),
            now: Arc::default(),
            changed: Arc::default(),
            boots: 0,
            faults: Arc::default(),
        });
    }

    pub(crate) fn options(&self, id: u64) -> Options {
        let machine = self.machine(id);
        let folder = self.folder.path().join(format!("snapshots-{id}"));
        let faults = machine.faults.clone();
        let mut options = Options::new(id, id * 1000 + machine.boots, folder);
        options.heartbeat_interval = Duration::from_millis(10);
        options.on_fault = Arc::new(move |fault: Fault| faults.lock().push(fault.to_string()));
        (self.tune)(&mut options);
        options
    }

    pub(crate) fn boot(&mut self, id: u64, bootstrap: Bootstrap) -> Handle {
        let machine = self.machines.iter_mut().find(|machine| machine.id == id).unwrap();
        machine.boots += 1;
        let wal_options = wal::Options {
            background: false,
            segment_bytes: 1 << 20,
            ..wal::Options::default()
        };
        let dir = Arc::new(GatedDir {
            inner: machine.dir.clone(),
            gate: machine.gate.clone(),
        });
        let (wal, recovered) = match &bootstrap {
            Bootstrap::Restart => {
                let (wal, recovered) = Wal::open_in(dir, wal_options).unwrap();
                (wal, Some(recovered))
            }
            _ => (Wal::create_in(dir, b"test", wal_options).unwrap(), None),
        };
        *machine.now.lock() = machine.durable.lock().clone();
        let state_machine = RecordingMachine {
            now: machine.now.clone(),
            changed: machine.changed.clone(),
            durable: machine.durable.clone(),
        };
        let line = TestTransport {
            from: id,
            network: Arc::downgrade(&self.network),
            folder: self.folder.path().to_path_buf(),
        };
        let start = EngineParts {
            options: self.options(id),
            bootstrap,
            wal,
            recovered,
            machine: Box::new(state_machine),
            transport: Arc::new(line),
        };
        let handle = Engine::start(start).unwrap();
        self.network.engines.lock().insert(id, handle.clone());
        handle
    }

    pub(crate) fn machine_mut(&mut self, id: u64) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    pub(crate) fn machine(&self, id: u64) -> &Machine {
        self.machines.iter().find(|machine| machine.id == id).unwrap()
    }

    /// Stops a member and discards its unsynced data.
    pub(crate) fn kill(&mut self, id: u64, seed: u64) {
        let engine = self.network.engines.lock().remove(&id).unwrap();
        let machine = self.machines.iter_mut().find(|machine| machine.id == id).unwrap();
        machine.dir = machine.dir.crash(seed);
        let durable = machine.durable.lock().clone();
        engine.stop();
        *machine.durable.lock() = durable;
    }

    pub(crate) fn engine(&self, id: u64) -> Handle {
        self.network.engines.lock()[&id].clone()
    }

    /// Waits until there is a leader that can confirm a read.
    pub(crate) fn leader(&self) -> Handle {
        for _ in 0..1000 {
            let engines: Vec<Handle> = self.network.engines.lock().values().cloned().collect();
            for engine in engines {
                if engine.leader() == engine.id() && read(&engine).is_ok() && engine.leader() == engine.id() {
                    return engine;
                }
            }
            pause();
        }
        panic!("no leader");
    }

    /// Waits until the state of a member satisfies `done`.
    pub(crate) fn wait_for(&self, id: u64, done: impl Fn(&State) -> bool) {
        let machine = self.machine(id);
        let mut state = machine.now.lock();
        while !done(&state) {
            let late = machine.changed.wait_for(&mut state, TIMEOUT).timed_out();
            assert!(
                !late,
                "member {id} stands at {:?} with {}",
                state.applied,
                state.commands.len()
            );
        }
    }

    pub(crate) fn stop(&self) {
        let engines = std::mem::take(&mut *self.network.engines.lock());
        engines.values().for_each(Handle::stop);
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.stop();
    }
}

#[expect(clippy::disallowed_methods, reason = "polls an engine that runs on real time")]
pub(crate) fn pause() {
    std::thread::sleep(Duration::from_millis(5));
}

pub(crate) fn read(engine: &Handle) -> Result<u64, ReadError> {
    let (send, receive) = mpsc::channel();
    engine.read_index(Box::new(move |outcome| {
        let _ = send.send(outcome);
    }));
    receive.recv_timeout(TIMEOUT).expect("every read completes")
}

pub(crate) fn command(number: u64) -> Bytes {
    format!("command {number:06}").into()
}

pub(crate) fn commands(range: std::ops::Range<u64>) -> Vec<Bytes> {
    range.map(command).collect()
}

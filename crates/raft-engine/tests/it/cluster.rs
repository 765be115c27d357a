//! Several consensus cores with simulated disks, which lose unsynced data, and a network controlled by the test.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use bytes::Bytes;
use raft_engine::consensus::{
    AppliedChange, CoreOptions, Effects, Event, HardState, RaftCore, RecoveredState, SnapshotInstall, Write,
    bootstrap_entries,
};
use raft_engine::{
    AppliedPosition, ConfChange, ConfChangeResult, MessageKind, PeerMessage, ReadError, Role, TransferError,
};
use wal::Entry;

/// Durable contents of a log.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    pub start: AppliedPosition,
    pub entries: Vec<Entry>,
    pub hard_state: HardState,
}

impl Disk {
    pub(crate) fn write(&mut self, write: &Write) {
        if let Some(install) = &write.snapshot {
            self.start = install.applied.clone();
            self.entries.clear();
        }
        if let Some(first) = write.entries.first() {
            self.entries
                .truncate((first.index - self.start.index - 1) as usize);
        }
        self.entries.extend(write.entries.iter().cloned());
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
    }
}

/// A state machine that records all entries.
#[derive(Clone, Default)]
pub(crate) struct Machine {
    pub applied: AppliedPosition,
    pub history: Vec<(u64, u64, Bytes)>,
}

enum Work {
    Entries(Vec<Entry>),
    Install(SnapshotInstall),
}

pub(crate) struct Envelope {
    pub from: u64,
    pub to: u64,
    pub bytes: Bytes,
    pub files: Option<Machine>,
}

#[derive(Default)]
pub(crate) struct Node {
    pub core: Option<RaftCore>,
    pub disk: Disk,
    /// Writes that are not durable yet.
    pub writes: VecDeque<Write>,
    work: VecDeque<Work>,
    pub machine: Machine,
    /// The part of `machine` that survives a crash.
    pub flushed: Machine,
    checkpoints: HashMap<u64, Machine>,
    files: HashMap<u64, Machine>,
    /// Files of the snapshot that the log's marker refers to.
    pending_install: Option<Machine>,
    boots: u64,
}

/// An event that tests check or print.
#[derive(Debug)]
pub(crate) enum TraceEvent {
    Role(u64, raft_engine::LeaderChange),
    Read(u64, u64, Result<u64, ReadError>),
    Transfer(u64, Result<(), TransferError>),
    Write(u64, String),
    Send(String),
    Applied(u64, Entry),
    Installed(u64, u64),
    Marked(u64, u64),
    Configuration(u64, raft_engine::Configuration),
    Failed(u64, usize),
}

pub(crate) struct Cluster {
    pub nodes: BTreeMap<u64, Node>,
    pub in_transit: VecDeque<Envelope>,
    pub trace: Vec<TraceEvent>,
    pub options: CoreOptions,
    /// Returns whether the caller of a proposal has given up.
    pub is_abandoned: fn(&Bytes) -> bool,
    /// Proposals that were dropped because their callers had given up.
    pub dropped: HashSet<Bytes>,
    numbers: u64,
}

pub(crate) fn options() -> CoreOptions {
    CoreOptions {
        id: 0,
        election_ticks: 10,
        pre_vote: true,
        advance_initial_election: false,
        read_retry_ticks: 5,
        request_ticks: 70,
        log_retain_entries: 5000,
        log_retain_bytes: 64 << 20,
        seed: 1,
    }
}

impl Cluster {
    /// Creates `members` members that start with the same first entries, and `others` empty ones.
    pub(crate) fn new(members: u64, others: u64, options: CoreOptions) -> Self {
        let ids: Vec<(u64, Bytes)> = (1..=members).map(|id| (id, Bytes::new())).collect();
        let (entries, hard_state) = bootstrap_entries(&ids);
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            in_transit: VecDeque::new(),
            trace: Vec::new(),
            options,
            is_abandoned: |_| false,
            dropped: HashSet::new(),
            numbers: 0,
        };
        for id in 1..=members + others {
            let mut node = Node::default();
            if id <= members {
                node.disk = Disk {
                    entries: entries.clone(),
                    hard_state,
                    ..Disk::default()
                };
            }
            cluster.nodes.insert(id, node);
            cluster.start(id);
        }
        cluster
    }

    pub(crate) fn start(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.boots += 1;
        if node.machine.applied.index < node.disk.start.index {
            node.machine = node
                .pending_install
                .take()
                .expect("the log refers to a snapshot that is nowhere");
            node.flushed = node.machine.clone();
        }
        let options = CoreOptions {
            id,
            seed: self.options.seed.wrapping_mul(1_000_003) ^ (id << 20) ^ node.boots,
            ..self.options.clone()
        };
        let recovered = RecoveredState {
            start: node.disk.start.clone(),
            entries: node.disk.entries.clone(),
            hard_state: node.disk.hard_state,
            applied: node.machine.applied.clone(),
        };
        node.core = Some(RaftCore::new(options, recovered).unwrap());
        self.poll(id);
    }

    /// Crashes a member. Everything that was not durable is lost, except for the first `torn` writes in flight and the
    /// first `part` entries of the next one.
    pub(crate) fn crash(&mut self, id: u64, torn: usize, part: usize) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.core = None;
        for _ in 0..torn {
            if let Some(write) = node.writes.pop_front() {
                keep_files(node, &write);
                node.disk.write(&write);
            }
        }
        if let Some(mut write) = node.writes.pop_front()
            && write.snapshot.is_none()
        {
            write.entries.truncate(part);
            node.disk.write(&Write {
                hard_state: None,
                ..write
            });
        }
        node.writes.clear();
        node.work.clear();
        node.machine = node.flushed.clone();
        node.checkpoints.clear();
        node.files.clear();
    }

    pub(crate) fn event(&mut self, id: u64, event: Event) {
        if let Some(core) = &mut self.nodes.get_mut(&id).unwrap().core {
            core.handle(event).unwrap();
            self.poll(id);
        }
    }

    pub(crate) fn poll(&mut self, id: u64) {
        loop {
            let core = self.nodes.get_mut(&id).unwrap().core.as_mut().unwrap();
            let dropped = RefCell::new(&mut self.dropped);
            let is_abandoned = |data: &Bytes| {
                let abandoned = (self.is_abandoned)(data);
                if abandoned {
                    dropped.borrow_mut().insert(data.clone());
                }
                abandoned
            };
            let Some(effects) = core.poll_without_abandoned(&is_abandoned) else {
                break;
            };
            self.execute(id, effects);
        }
        if let Some(core) = &self.nodes[&id].core {
            core.check_invariants().unwrap();
        }
    }

    fn execute(&mut self, id: u64, effects: Effects) {
        let node = self.nodes.get_mut(&id).unwrap();
        self.trace
            .extend(effects.role.map(|change| TraceEvent::Role(id, change)));
        for message in effects.messages {
            self.trace.push(TraceEvent::Send(message.describe()));
            self.in_transit.push_back(Envelope {
                from: id,
                to: message.to(),
                bytes: message.encode(),
                files: None,
            });
        }
        for (message, token) in effects.snapshots {
            let files = node.checkpoints.get(&token).cloned();
            self.trace.push(TraceEvent::Send(message.describe()));
            assert!(files.is_some(), "a snapshot without a checkpoint");
            self.in_transit.push_back(Envelope {
                from: id,
                to: message.to(),
                bytes: message.encode(),
                files,
            });
        }
        if let Some(write) = effects.write {
            self.trace.push(TraceEvent::Write(id, describe(&write)));
            node.writes.push_back(write);
        }
        if let Some(install) = effects.install {
            node.work.push_back(Work::Install(install));
        }
        if !effects.committed.is_empty() {
            node.work.push_back(Work::Entries(effects.committed));
        }
        self.trace.extend(
            effects
                .reads
                .into_iter()
                .map(|(number, read)| TraceEvent::Read(id, number, read)),
        );
        self.trace.extend(
            effects
                .transfers
                .into_iter()
                .map(|(_, outcome)| TraceEvent::Transfer(id, outcome)),
        );
        for token in effects.drop_snapshots {
            node.checkpoints.remove(&token);
        }
        for number in effects.rejected_snapshot_files {
            node.files.remove(&number);
        }
        if let Some(mark) = effects.snapshot_marker {
            assert!(mark.index <= node.flushed.applied.index);
            let covered = (mark.index - node.disk.start.index) as usize;
            if covered > 0 && node.writes.is_empty() {
                assert_eq!(node.disk.entries[covered - 1].term, mark.term);
                node.disk.entries.drain(..covered);
                self.trace.push(TraceEvent::Marked(id, mark.index));
                node.disk.start = mark;
            }
        }
        if effects.failed.proposals > 0 {
            self.trace.push(TraceEvent::Failed(id, effects.failed.proposals));
        }
        if effects.make_snapshot {
            self.numbers += 1;
            let token = self.numbers;
            let machine = node.machine.clone();
            let applied = machine.applied.clone();
            node.checkpoints.insert(token, machine);
            node.core
                .as_mut()
                .unwrap()
                .handle(Event::SnapshotMade { token, applied })
                .unwrap();
        }
    }

    /// Makes the next write durable. With `group`, makes all queued writes durable and reports them once.
    pub(crate) fn persist(&mut self, id: u64, group: bool) -> bool {
        let node = self.nodes.get_mut(&id).unwrap();
        let mut last = None;
        let count = if group {
            node.writes.len()
        } else {
            node.writes.len().min(1)
        };
        for write in node.writes.drain(..count).collect::<Vec<_>>() {
            keep_files(node, &write);
            node.disk.write(&write);
            last = write.must_sync.then_some(write.number).or(last);
        }
        if let Some(number) = last {
            self.event(id, Event::Persisted(number));
        }
        count > 0
    }

    /// Runs the next job of the state machine.
    pub(crate) fn apply(&mut self, id: u64) -> bool {
        let node = self.nodes.get_mut(&id).unwrap();
        let Some(work) = node.work.pop_front() else {
            return false;
        };
        match work {
            Work::Install(install) => {
                node.machine = node
                    .pending_install
                    .take()
                    .expect("files of an accepted snapshot");
                assert_eq!(node.machine.applied, install.applied);
                node.flushed = node.machine.clone();
                let index = install.applied.index;
                self.trace.push(TraceEvent::Installed(id, index));
                self.event(
                    id,
                    Event::Applied {
                        index,
                        changes: Vec::new(),
                    },
                );
            }
            Work::Entries(entries) => {
                for entry in entries {
                    self.apply_entry(id, entry);
                }
            }
        }
        true
    }

    fn apply_entry(&mut self, id: u64, entry: Entry) {
        let node = self.nodes.get_mut(&id).unwrap();
        assert_eq!(entry.index, node.machine.applied.index + 1, "applied in order");
        node.machine.applied.index = entry.index;
        node.machine.applied.term = entry.term;
        node.machine
            .history
            .push((entry.index, entry.term, entry.data.clone()));
        let mut changes = Vec::new();
        if entry.kind != 0 {
            let change = read_change(&entry);
            let next = node.machine.applied.configuration.changed(&change).ok();
            let result = match next {
                Some(next) if change.context != "reject" => {
                    node.machine.applied.configuration = next;
                    ConfChangeResult::Accepted
                }
                _ => ConfChangeResult::Rejected,
            };
            let configuration = node.machine.applied.configuration.clone();
            self.trace
                .push(TraceEvent::Configuration(id, configuration.clone()));
            changes.push(AppliedChange {
                index: entry.index,
                change,
                result,
                configuration,
            });
        }
        let index = entry.index;
        self.trace.push(TraceEvent::Applied(id, entry));
        self.event(id, Event::Applied { index, changes });
    }

    /// Makes the machine's state durable and reports it to the core.
    pub(crate) fn flush(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.flushed = node.machine.clone();
        let index = node.flushed.applied.index;
        self.event(id, Event::Durable(index));
    }

    pub(crate) fn deliver(&mut self, envelope: Envelope) {
        let Envelope {
            from,
            to,
            bytes,
            files,
        } = envelope;
        let Some(node) = self.nodes.get_mut(&to) else {
            return;
        };
        if node.core.is_none() {
            if files.is_some() {
                self.event(from, Event::SnapshotSent { to, ok: false });
            }
            return;
        }
        let message = PeerMessage::decode(bytes).expect("members send well-formed messages");
        let files = files.map(|files| {
            self.numbers += 1;
            node.files.insert(self.numbers, files);
            self.numbers
        });
        let snapshot = message.kind() == MessageKind::Snapshot;
        self.event(to, Event::Message(message, files));
        if snapshot {
            self.event(from, Event::SnapshotSent { to, ok: true });
        }
    }

    /// Delivers, persists and applies until nothing is left to do. Messages are lost if `pass` returns false.
    pub(crate) fn settle(&mut self, mut pass: impl FnMut(&Envelope) -> bool) {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        loop {
            let mut busy = false;
            for id in &ids {
                while self.persist(*id, true) || self.apply(*id) {
                    busy = true;
                }
            }
            while let Some(envelope) = self.in_transit.pop_front() {
                busy = true;
                if pass(&envelope) {
                    self.deliver(envelope);
                }
            }
            if !busy {
                return;
            }
        }
    }

    pub(crate) fn leader(&self) -> Option<u64> {
        let mut leaders: Vec<(u64, u64)> = Vec::new();
        for (id, node) in &self.nodes {
            if let Some(core) = &node.core
                && core.status().role == Role::Leader
            {
                leaders.push((core.status().term, *id));
            }
        }
        leaders.into_iter().max().map(|(_, id)| id)
    }
}

fn keep_files(node: &mut Node, write: &Write) {
    if let Some(install) = &write.snapshot {
        node.pending_install = Some(
            node.files
                .remove(&install.files)
                .expect("files of an accepted snapshot"),
        );
    }
}

pub(crate) fn read_change(entry: &Entry) -> ConfChange {
    ConfChange::decode(entry.kind, entry.data.clone()).unwrap()
}

pub(crate) fn describe(write: &Write) -> String {
    let mut parts = vec![format!("#{}", write.number)];
    if let Some(install) = &write.snapshot {
        parts.push(format!(
            "snapshot {}/{}",
            install.applied.term, install.applied.index
        ));
    }
    parts.extend(
        write
            .entries
            .iter()
            .map(|entry| format!("{}/{}", entry.term, entry.index)),
    );
    if let Some(HardState { term, vote, commit }) = write.hard_state {
        parts.push(format!("term={term} vote={vote} commit={commit}"));
    }
    if !write.must_sync {
        parts.push("no sync".to_string());
    }
    parts.join(" ")
}

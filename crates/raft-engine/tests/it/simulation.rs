//! Random faults, with checks of raft's safety properties. Each seed is a separate run; a failure prints its seed.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use raft_engine::consensus::{CoreOptions, Event};
use raft_engine::{ChangeKind, ConfChange, ConfChangeStep, Role, Transition};
use support::SplitMix64;

use crate::cluster::{Cluster, TraceEvent, options};

/// Checks properties that must hold over all members and the whole run.
#[derive(Default)]
struct SafetyChecker {
    leaders: HashMap<u64, u64>,
    /// All entries that any member has applied.
    applied: BTreeMap<u64, (u64, Bytes)>,
    /// For each read, the highest applied index when it began.
    reads: HashMap<u64, u64>,
    confirmed: usize,
    installed: usize,
    changes: usize,
    elections: usize,
    dropped: usize,
}

impl SafetyChecker {
    fn check(&mut self, trace: Vec<TraceEvent>) {
        for event in trace {
            match event {
                TraceEvent::Role(id, change) if change.role == Role::Leader => {
                    let leader = *self.leaders.entry(change.term).or_insert(id);
                    assert_eq!(leader, id, "two leaders in term {}", change.term);
                    self.elections += 1;
                }
                TraceEvent::Applied(id, entry) => {
                    let mine = (entry.term, entry.data.clone());
                    let first = self.applied.entry(entry.index).or_insert_with(|| mine.clone());
                    assert_eq!(
                        *first, mine,
                        "member {id} applied something else at {}",
                        entry.index
                    );
                }
                TraceEvent::Read(id, number, Ok(index)) => {
                    let floor = self.reads[&number];
                    assert!(
                        index >= floor,
                        "member {id} read at {index}, but {floor} was visible before"
                    );
                    self.confirmed += 1;
                }
                TraceEvent::Installed(..) => self.installed += 1,
                TraceEvent::Configuration(..) => self.changes += 1,
                _ => {}
            }
        }
    }

    fn visible(&self) -> u64 {
        self.applied.keys().last().copied().unwrap_or(0)
    }
}

struct Run {
    cluster: Cluster,
    rng: SplitMix64,
    checker: SafetyChecker,
    /// Pairs (sender, receiver) whose messages are lost.
    cut: Vec<(u64, u64)>,
    numbers: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = SplitMix64(seed);
        let members = [1, 3, 3, 3, 5][rng.below(5) as usize];
        let options = CoreOptions {
            seed,
            log_retain_entries: [3, 10, 5000][rng.below(3) as usize],
            advance_initial_election: rng.percent(50),
            pre_vote: rng.percent(90),
            ..options()
        };
        let mut cluster = Cluster::new(members, 5 - members.min(4), options);
        cluster.is_abandoned = |data| data[0] % 4 == 1;
        Self {
            cluster,
            rng,
            checker: SafetyChecker::default(),
            cut: Vec::new(),
            numbers: 0,
        }
    }

    fn member(&mut self) -> u64 {
        1 + self.rng.below(self.cluster.nodes.len() as u64)
    }

    fn step(&mut self, faults: bool) {
        let id = self.member();
        match self.rng.below(100) {
            0..15 => self.cluster.event(id, Event::Tick),
            15..35 => {
                let group = self.rng.percent(50);
                self.cluster.persist(id, group);
            }
            35..50 => {
                self.cluster.apply(id);
            }
            50..80 => self.network(faults),
            80..86 => {
                let count = 1 + self.rng.below(3);
                let proposals = (0..count)
                    .map(|_| self.rng.next().to_be_bytes().to_vec().into())
                    .collect();
                self.cluster.event(id, Event::Propose(proposals));
            }
            86..90 => self.read(id),
            90..92 => self.cluster.flush(id),
            92 if faults => self.crash(id),
            93 if faults => self.partition(),
            94 if faults => self.change(id),
            95 if faults => {
                let (to, number) = (self.member(), self.number());
                self.cluster.event(id, Event::Transfer { to, number });
            }
            96 if faults && self.rng.percent(20) => {
                let stalled = self.rng.percent(50);
                self.cluster.event(id, Event::DiskStalled(stalled));
            }
            _ => {
                for id in 1..=self.cluster.nodes.len() as u64 {
                    self.cluster.event(id, Event::Tick);
                }
            }
        }
        let trace = std::mem::take(&mut self.cluster.trace);
        self.checker.check(trace);
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn network(&mut self, faults: bool) {
        for _ in 0..4 {
            let waiting = self.cluster.in_transit.len() as u64;
            if waiting == 0 {
                return;
            }
            // Mostly in order; sometimes delayed, duplicated or lost.
            let at = if faults && self.rng.percent(20) {
                self.rng.below(waiting)
            } else {
                0
            };
            let Some(envelope) = self.cluster.in_transit.remove(at as usize) else {
                return;
            };
            let lost = self.cut.contains(&(envelope.from, envelope.to)) || (faults && self.rng.percent(5));
            if lost {
                if envelope.files.is_some() {
                    self.cluster.event(
                        envelope.from,
                        Event::SnapshotSent {
                            to: envelope.to,
                            ok: false,
                        },
                    );
                } else if self.rng.percent(30) {
                    self.cluster.event(envelope.from, Event::Unreachable(envelope.to));
                }
                continue;
            }
            if faults && self.rng.percent(5) {
                let duplicate = crate::cluster::Envelope {
                    bytes: envelope.bytes.clone(),
                    files: envelope.files.clone(),
                    ..envelope
                };
                self.cluster.in_transit.push_back(duplicate);
            }
            self.cluster.deliver(envelope);
        }
    }

    fn read(&mut self, id: u64) {
        let number = self.number();
        self.checker.reads.insert(number, self.checker.visible());
        self.cluster.event(id, Event::Read(number));
    }

    fn crash(&mut self, id: u64) {
        if self.cluster.nodes[&id].core.is_some() {
            let (torn, part) = (self.rng.below(3) as usize, self.rng.below(3) as usize);
            self.cluster.crash(id, torn, part);
        }
        if self.rng.percent(70) {
            self.cluster.start(id);
        }
    }

    fn partition(&mut self) {
        self.cut.clear();
        let one_way = self.rng.percent(30);
        let island = self.member();
        for other in self.cluster.nodes.keys() {
            if self.rng.percent(60) {
                self.cut.push((island, *other));
                if !one_way {
                    self.cut.push((*other, island));
                }
            }
        }
        if self.rng.percent(50) {
            self.cut.clear();
        }
    }

    fn change(&mut self, id: u64) {
        let kinds = [
            ChangeKind::AddVoter,
            ChangeKind::AddLearner,
            ChangeKind::Remove,
            ChangeKind::Update,
        ];
        let steps = if self.rng.percent(30) { 2 } else { 1 };
        let steps = (0..steps).map(|_| ConfChangeStep {
            kind: kinds[self.rng.below(4) as usize],
            member: self.member(),
        });
        let mut change = ConfChange {
            id: 7,
            steps: steps.collect(),
            transition: Transition::Auto,
            context: Bytes::new(),
        };
        if self.rng.percent(20) {
            change.context = Bytes::from_static(b"reject");
        }
        self.cluster.event(id, Event::ProposeChange(change));
    }

    /// Ends all faults. The members must then elect a leader and reach the same state.
    fn heal(&mut self) {
        self.cut.clear();
        for id in 1..=self.cluster.nodes.len() as u64 {
            if self.cluster.nodes[&id].core.is_none() {
                self.cluster.start(id);
            }
            self.cluster.event(id, Event::DiskStalled(false));
        }
        for _ in 0..120 {
            for id in 1..=self.cluster.nodes.len() as u64 {
                self.cluster.event(id, Event::Tick);
                self.cluster.settle(|_| true);
            }
            let trace = std::mem::take(&mut self.cluster.trace);
            self.checker.check(trace);
        }
        let leader = self.cluster.leader().expect("a leader after healing");
        self.cluster
            .event(leader, Event::Propose(vec![Bytes::from_static(b"last")]));
        self.read(leader);
        let confirmed = self.checker.confirmed;
        for _ in 0..30 {
            for id in 1..=self.cluster.nodes.len() as u64 {
                self.cluster.event(id, Event::Tick);
            }
            self.cluster.settle(|_| true);
        }
        let trace = std::mem::take(&mut self.cluster.trace);
        self.checker.check(trace);
        assert!(self.checker.confirmed > confirmed, "a read after healing");
        let machine = &self.cluster.nodes[&leader].machine;
        let done = machine.history.iter().any(|(_, _, data)| data == "last");
        assert!(done, "a write after healing");
        let dropped = &self.cluster.dropped;
        let sent = self
            .checker
            .applied
            .values()
            .find(|(_, data)| dropped.contains(data));
        assert_eq!(sent, None, "a dropped proposal had been sent or written before");
        self.checker.dropped = dropped.len();
        for member in machine.applied.configuration.members() {
            let other = &self.cluster.nodes[&member].machine;
            assert_eq!(
                other.applied.index, machine.applied.index,
                "member {member} caught up"
            );
            assert_eq!(
                other.history, machine.history,
                "member {member} has the same state"
            );
        }
    }
}

fn run(seed: u64) -> SafetyChecker {
    let outcome = std::panic::catch_unwind(|| {
        let mut run = Run::new(seed);
        for step in 0..3000 {
            run.step(step % 1000 < 800);
        }
        run.heal();
        run.checker
    });
    outcome.unwrap_or_else(|panic| {
        eprintln!("failed with seed {seed}; run it alone in `reproduce_seed`");
        std::panic::resume_unwind(panic)
    })
}

#[test]
fn safety_holds_under_random_network_and_disk_faults() {
    let mut sum = [0; 6];
    for seed in support::seeds(0..300) {
        let checker = run(seed);
        let counts = [
            checker.elections,
            checker.applied.len(),
            checker.confirmed,
            checker.installed,
            checker.changes,
            checker.dropped,
        ];
        sum.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }
    // Checks how much happened, to catch a change after which the runs no longer test anything.
    let [elections, applied, confirmed, installed, changes, dropped] = sum;
    println!(
        "{elections} elections, {applied} entries, {confirmed} reads, {installed} snapshots, {changes} changes, \
         {dropped} dropped proposals"
    );
    assert!(elections > 1000 && applied > 20_000 && confirmed > 5000 && installed > 100 && changes > 1000);
    assert!(dropped > 1000);
}

#[test]
fn runs_are_deterministic() {
    let trace = |seed| {
        let mut run = Run::new(seed);
        (0..1500).for_each(|_| run.step(true));
        let states = run.cluster.nodes.values().map(|node| {
            let core = node.core.as_ref().map(|core| format!("{:?}", core.status()));
            (core, node.machine.history.clone())
        });
        states.collect::<Vec<_>>()
    };
    for seed in 1000..1010 {
        assert_eq!(trace(seed), trace(seed), "seed {seed}");
    }
}

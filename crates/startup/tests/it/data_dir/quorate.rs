//! Quorate's use of a data directory: the real conversions, log and state machine, without Raft and threads.

use super::machine::{ConfChange, IDENTITY, Machine, Payload, state_machine};
use bytes::Bytes;
use model::{Command, LogIndex, MemberId, Term};
use prost::Message;
use raft_engine::Configuration;
use raft_engine::consensus::HardState;
use startup::data_dir::{DataDir, Disk, Options, Owned};
use state_machine::membership::{Change, ChangeKind, Version};
use state_machine::{Client, StateMachine};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily, Sizes, Snapshot};
use wal::{Entry, Record, Wal};

pub(super) fn open(host: &Machine) -> startup::data_dir::Result<DataDir> {
    DataDir::open(Options {
        data_dir: &host.data_dir(),
        wal_dir: Some(&host.wal_dir()),
        open_store: Arc::new(open_store),
        disk: Disk::default(),
    })
}

pub(super) fn take_over(host: &Machine) -> startup::data_dir::Result<Owned> {
    open(host)?.take_over(IDENTITY, false)
}

pub(super) fn revert(host: &Machine) -> startup::data_dir::Result<Option<Version>> {
    open(host)?.revert()
}

/// Returns a directory of etcd whose database has some writes.
pub(super) fn etcd_directory(writes: usize) -> Machine {
    let mut host = Machine::new();
    let mut quorate = Quorate::start(&mut host);
    quorate.append((0..writes).map(|_| host.put()).collect());
    quorate.flush();
    drop(quorate);
    revert(&host).unwrap();
    host
}

/// A running member. Dropping it is a kill.
pub(super) struct Quorate {
    wal: Wal,
    term: u64,
    backend: Arc<dyn Backend>,
    machine: StateMachine,
}

impl Quorate {
    /// Starts this version.
    pub(super) fn start(host: &mut Machine) -> Quorate {
        let mut owned = take_over(host).unwrap();
        let quorate = Quorate::start_node(host);
        owned.record_log().unwrap();
        quorate
    }

    /// Starts a version without the placeholder. It imports the same data, and leaves `member/snap/db` as it is.
    pub(super) fn start_without_placeholder(host: &mut Machine) -> Quorate {
        let database = host.member("snap/db");
        let before = fs::read(&database);
        drop(take_over(host).unwrap());
        if host.member("snap/.touch").exists() {
            fs::remove_dir_all(host.member("snap/.touch")).unwrap();
        } else {
            fs::remove_file(&database).unwrap();
        }
        if let Ok(before) = before {
            fs::write(&database, before).unwrap();
        }
        Quorate::start_node(host)
    }

    /// Replays the log, and checks that no acknowledged write is missing and that the members are right.
    fn start_node(host: &mut Machine) -> Quorate {
        let backend = open_store(&number_store(host)).unwrap();
        let options = wal::Options {
            segment_bytes: 4096,
            background: false,
            fsync: false,
        };
        if !Wal::exists(&host.wal_dir()).unwrap() {
            let metadata = wal::Metadata {
                member: IDENTITY.member.0,
                cluster: IDENTITY.cluster.0,
            };
            Wal::create(&host.wal_dir(), &metadata.encode(), options.clone()).unwrap();
        }
        let (wal, log) = Wal::open(&host.wal_dir(), options).unwrap();
        // A follower that lags gets its entries from the files.
        for entry in &log.entries {
            assert_eq!(
                wal.reader().entries(entry.index, entry.index + 1, 0).unwrap()[0],
                *entry
            );
        }
        let mut quorate = Quorate {
            wal,
            term: HardState::decode(log.hard_state).unwrap().term + 1,
            machine: state_machine(backend.clone()),
            backend,
        };
        let applied = quorate.machine.applied().index.0;
        assert!(applied >= log.marker.index, "the store is behind the log");
        log.entries
            .iter()
            .filter(|entry| entry.index > applied)
            .for_each(|entry| quorate.apply(entry));
        if host.facts.counter == 0 {
            quorate.append(host.found());
        }
        host.assert_complete(&quorate.machine);
        assert_eq!(quorate.configuration(), host.configuration(), "voters");
        let (found, expected) = (quorate.machine.cluster(), &host.facts.cluster);
        assert!(found.members().eq(expected.members()) && found.removed().eq(expected.removed()));
        quorate
    }

    pub(super) fn flush(&self) {
        self.backend.flush().unwrap();
    }

    pub(super) fn append(&mut self, payloads: Vec<Payload>) {
        for (kind, data) in payloads {
            let (index, term) = (self.machine.applied().index.0 + 1, self.term);
            let state = HardState {
                term,
                vote: IDENTITY.member.0,
                commit: index,
            };
            let entry = Record::Entry {
                kind,
                index,
                term,
                data: &data,
            };
            self.wal.append(&[entry, Record::State(&state.encode())]).unwrap();
            self.wal.sync().unwrap();
            self.apply(&Entry {
                kind,
                index,
                term,
                data,
            });
        }
    }

    fn configuration(&self) -> Configuration {
        Configuration::decode(&self.machine.applied().configuration).unwrap()
    }

    fn apply(&mut self, entry: &Entry) {
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        if entry.kind == 0 {
            let command = Command::decode(entry.data.clone()).unwrap();
            self.machine.apply(index, term, &command, Client::None).unwrap();
        } else {
            let raft = raft_engine::ConfChange::decode(entry.kind, entry.data.clone()).unwrap();
            let configuration = self.configuration().changed(&raft).unwrap().encode().into();
            let ConfChange {
                kind,
                member,
                context,
            } = ConfChange::decode(entry.data.clone()).unwrap();
            let kinds = [
                ChangeKind::AddVoter,
                ChangeKind::Remove,
                ChangeKind::Update,
                ChangeKind::AddLearner,
            ];
            let change = Change::decode(kinds[kind as usize], MemberId(member), &context).unwrap();
            self.machine
                .change_members(index, term, &change, configuration)
                .unwrap()
                .unwrap();
        }
        self.machine.commit().unwrap();
    }
}

/// Makes the current store `store.2` behind a link, beside the remains of an older one, as a node can.
fn number_store(host: &Machine) -> PathBuf {
    let (link, numbered) = (host.member("store"), host.member("store.2"));
    match startup::data_dir::current_store(&host.data_dir()).unwrap() {
        Some(current) => fs::rename(current, &numbered).unwrap(),
        None => fs::create_dir(&numbered).unwrap(),
    }
    if !link.is_symlink() {
        std::os::unix::fs::symlink("store.2", link).unwrap();
    }
    fs::create_dir_all(host.member("store.1")).unwrap();
    numbered
}

pub(super) fn open_store(dir: &Path) -> storage::Result<Arc<dyn Backend>> {
    let memory = MemoryBackend::open(dir)?;
    fs::create_dir_all(dir).unwrap();
    let dir = dir.to_owned();
    Ok(Arc::new(OneFileBackend { memory, dir }))
}

/// An engine that saves all rows to one file at each flush.
struct OneFileBackend {
    memory: MemoryBackend,
    dir: PathBuf,
}

impl Backend for OneFileBackend {
    fn get(&self, family: ColumnFamily, key: &[u8]) -> storage::Result<Option<Bytes>> {
        self.memory.get(family, key)
    }

    fn snapshot(&self) -> storage::Result<Arc<dyn Snapshot>> {
        self.memory.snapshot()
    }

    fn write(&self, batch: Batch) -> storage::Result<()> {
        self.memory.write(batch)
    }

    fn flush(&self) -> storage::Result<()> {
        let copy = self.dir.join("copy");
        self.memory.checkpoint(&copy)?;
        fs::rename(copy.join("rows"), self.dir.join("rows")).unwrap();
        fs::remove_dir(copy).unwrap();
        Ok(())
    }

    fn checkpoint(&self, dir: &Path) -> storage::Result<()> {
        self.memory.checkpoint(dir)
    }

    fn defragment(&self) -> storage::Result<()> {
        self.memory.defragment()
    }

    fn sizes(&self) -> storage::Result<Sizes> {
        self.memory.sizes()
    }
}

//! A model of etcd: how it reads and writes its files, with the errors that its versions leave in them.

use crate::world::{IDENTITY, Payload, World, member, state_machine};
use apply::{Client, ConsistentIndex, StateMachine};
use backup::BboltReader;
use bytes::Bytes;
use membership::{Cluster, Member, Version};
use model::{Command, LogIndex, Term};
use prost::Message;
use raft_engine::Configuration;
use raft_engine::consensus::HardState;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};

const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

#[derive(Clone, PartialEq, Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, required, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct Snapshot {
    #[prost(uint64, required, tag = "1")]
    index: u64,
    #[prost(uint64, required, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", tag = "3")]
    configuration: Vec<u8>,
}

/// Reason why etcd does not start.
#[derive(PartialEq, Debug)]
pub enum Refusal {
    InvalidDatabase,
    NoLog,
    CorruptLog,
    DatabaseBehindLog,
}

/// A running etcd. Dropping it is a kill.
pub struct Etcd {
    tail: PathBuf,
    tail_contents: Vec<u8>,
    crc: u32,
    term: u64,
    backend: Arc<MemoryBackend>,
    machine: StateMachine,
}

impl Etcd {
    fn new(backend: Arc<MemoryBackend>) -> Etcd {
        Etcd {
            tail: PathBuf::new(),
            tail_contents: Vec::new(),
            crc: 0,
            term: 1,
            machine: state_machine(backend.clone()),
            backend,
        }
    }

    /// Starts a new cluster. A restored one begins with a snapshot.
    pub fn found(world: &mut World, is_restored: bool) -> Etcd {
        fs::create_dir_all(world.member("snap")).unwrap();
        fs::create_dir_all(world.wal_dir()).unwrap();
        let mut etcd = Etcd::new(Arc::default());
        etcd.tail = world.wal_dir().join(format!("{0:016x}-{0:016x}.wal", 0));
        let metadata = wal::Metadata {
            member: IDENTITY.member.0,
            cluster: IDENTITY.cluster.0,
        };
        etcd.push(CRC, Vec::new());
        etcd.push(METADATA, metadata.encode());
        etcd.push(SNAPSHOT, Snapshot::default().encode_to_vec());
        etcd.append(world.found());
        etcd.commit_database(world);
        if is_restored {
            etcd.snapshot(world);
        }
        etcd
    }

    /// Starts on existing files, and checks that no acknowledged write is missing.
    pub fn start(world: &World) -> Result<Etcd, Refusal> {
        let path = world.member("snap/db");
        let mut etcd = Etcd::new(load(&path)?);
        let files = fs::read_dir(world.wal_dir())
            .into_iter()
            .flatten()
            .map(|entry| entry.unwrap().path());
        let is_segment = |path: &PathBuf| path.file_name().unwrap().len() == 37;
        let mut files: Vec<_> = files.filter(is_segment).collect();
        files.sort();
        let (mut entries, mut snapshots, mut state, mut crc) =
            (Vec::new(), Vec::new(), HardState::default(), 0);
        let mut tail = None;
        for file in files {
            let mut contents = fs::read(&file).unwrap();
            let mut at = 0;
            while let Some(length) = contents[at..]
                .first_chunk()
                .map(|field| u64::from_le_bytes(*field))
            {
                let length = (length << 8 >> 8) as usize;
                if length == 0 {
                    break;
                }
                let record = Record::decode(&contents[at + 8..][..length]).unwrap();
                at += 8 + length.next_multiple_of(8);
                crc = match (record.kind, crc) {
                    (CRC, 0) => record.crc,
                    _ => crc32c::crc32c_append(crc, &record.data),
                };
                match record.kind {
                    _ if crc != record.crc => return Err(Refusal::CorruptLog),
                    ENTRY => entries.push(Entry::decode(record.data).unwrap()),
                    STATE => state = HardState::decode(record.data).unwrap(),
                    SNAPSHOT => snapshots.push(Snapshot::decode(record.data).unwrap().index),
                    _ => {}
                }
            }
            contents.truncate(at);
            tail = Some((file, contents));
        }
        let tail = tail.ok_or(Refusal::NoLog)?;
        let snapshot = snapshots
            .into_iter()
            .rfind(|index| *index <= state.commit)
            .unwrap_or(0);
        if etcd.index() < snapshot {
            let received = world.member(&format!("snap/{snapshot:016x}.snap.db"));
            fs::rename(received, &path).map_err(|_| Refusal::DatabaseBehindLog)?;
            etcd = Etcd::new(load(&path)?);
        }
        (etcd.tail, etcd.tail_contents) = tail;
        (etcd.crc, etcd.term) = (crc, state.term + 1);
        let applied = etcd.index();
        entries
            .iter()
            .filter(|entry| entry.index > applied)
            .for_each(|entry| etcd.apply(entry));
        world.assert_complete(&etcd.machine);
        if !path.exists() {
            // etcd creates its database before anything else.
            fs::create_dir_all(world.member("snap")).unwrap();
            write_database(&Etcd::new(Arc::default()).machine, &path);
        }
        Ok(etcd)
    }

    /// Serves clients, and ends in one of the ways in which etcd can.
    pub fn run(mut self, world: &mut World) {
        self.append(world.work());
        match world.pick(6) {
            // The last writes are only in the log.
            0 | 1 => {}
            2 => self.commit_database(world),
            3 => {
                self.commit_database(world);
                self.snapshot(world);
            }
            // Killed after it has recorded a snapshot from the leader, but before its hard state.
            4 => {
                let snapshot = Snapshot {
                    index: self.index() + 1000,
                    term: self.term,
                    configuration: world.configuration().encode(),
                };
                self.push(SNAPSHOT, snapshot.encode_to_vec());
            }
            // Killed after it has accepted that snapshot, but before it has installed the database.
            _ => {
                for payload in world.work() {
                    self.apply(&self.entry(payload));
                }
                self.save_database(
                    world,
                    &world.member(&format!("snap/{:016x}.snap.db", self.index())),
                );
                self.snapshot(world);
                self.push_state();
            }
        }
    }

    pub fn append(&mut self, payloads: Vec<Payload>) {
        for payload in payloads {
            let entry = self.entry(payload);
            self.push(ENTRY, entry.encode_to_vec());
            self.apply(&entry);
        }
        self.push_state();
    }

    pub fn commit_database(&mut self, world: &World) {
        self.save_database(world, &world.member("snap/db"));
    }

    fn save_database(&mut self, world: &World, path: &Path) {
        let facts = &world.facts;
        let mut members: Vec<Member> = facts.cluster.members().cloned().collect();
        if facts.version < Version::new(3, 7) {
            // Promotions are not recorded. The first three members were never learners.
            members
                .iter_mut()
                .for_each(|member| member.is_learner = member.id.0 > 3);
        }
        if facts.version < Version::new(3, 6) {
            members.push(member(9000, false));
        }
        let mut batch = Batch::new();
        batch.delete_range(ColumnFamily::Members, "a", "z");
        for row in Cluster::from_members(IDENTITY.cluster, members).rows() {
            batch.put(ColumnFamily::Members, row.key, row.value.unwrap());
        }
        for id in facts.cluster.removed() {
            batch.put(
                ColumnFamily::Members,
                [&b"r"[..], &id.0.to_be_bytes()].concat(),
                "",
            );
        }
        self.backend.write(batch).unwrap();
        self.machine = state_machine(self.backend.clone());
        write_database(&self.machine, path);
    }

    pub fn snapshot(&mut self, world: &World) {
        let (applied, configuration) = (self.machine.applied().clone(), world.configuration().encode());
        let source = backup::Source {
            view: &self.machine.applied_state().store.view(),
            applied: (applied.index, applied.term),
            configuration: &configuration,
            version: "",
        };
        let cluster = &world.facts.cluster;
        let members: Vec<_> = cluster.members().map(Member::to_pb).collect();
        let v2_store = membership::v2_store(&members, &cluster.removed().collect::<Vec<_>>(), "", 0);
        let (name, contents) = backup::snap_file(&source, v2_store);
        fs::write(world.member("snap").join(name), contents).unwrap();
        let snapshot = Snapshot {
            index: applied.index.0,
            term: applied.term.0,
            configuration,
        };
        self.push(SNAPSHOT, snapshot.encode_to_vec());
    }

    fn index(&self) -> u64 {
        self.machine.applied().index.0
    }

    fn entry(&self, (kind, data): Payload) -> Entry {
        Entry {
            kind: kind.into(),
            term: self.term,
            index: self.index() + 1,
            data,
        }
    }

    /// Applies a request. The members come from the world when the database is written.
    fn apply(&mut self, entry: &Entry) {
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        match entry.kind {
            0 => {
                let command = Command::decode(entry.data.clone()).unwrap();
                self.machine.apply(index, term, &command, Client::None).unwrap();
            }
            _ => self.machine.skip(index, term).unwrap(),
        }
        self.machine.commit().unwrap();
    }

    fn push_state(&mut self) {
        let state = HardState {
            term: self.term,
            vote: IDENTITY.member.0,
            commit: self.index(),
        };
        self.push(STATE, state.encode());
    }

    fn push(&mut self, kind: i64, data: Vec<u8>) {
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let (crc, data) = (self.crc, data.into());
        let mut record = Record { kind, crc, data }.encode_to_vec();
        let (length, padding) = (
            record.len() as u64,
            record.len().next_multiple_of(8) - record.len(),
        );
        let flags = if padding > 0 {
            (0x80 | padding as u64) << 56
        } else {
            0
        };
        record.resize(record.len() + padding, 0);
        self.tail_contents.extend((length | flags).to_le_bytes());
        self.tail_contents.extend(record);
        fs::write(&self.tail, [&self.tail_contents[..], &[0; 64]].concat()).unwrap();
    }
}

fn load(path: &Path) -> Result<Arc<MemoryBackend>, Refusal> {
    let backend = Arc::new(MemoryBackend::new());
    // bbolt initializes an empty file.
    if fs::metadata(path).map_or(0, |found| found.len()) == 0 {
        return Ok(backend);
    }
    let database = BboltReader::open(path).map_err(|_| Refusal::InvalidDatabase)?;
    let (index, term) = database.applied().unwrap_or_default();
    let mut rows = Batch::new();
    let applied = ConsistentIndex {
        index,
        term,
        configuration: Bytes::new(),
    };
    applied.store(&mut rows, false);
    database.restore(backend.clone(), 0, rows).unwrap();
    Ok(backend)
}

/// Writes a database whose row `confState` is that of a cluster before a restore.
fn write_database(machine: &StateMachine, path: &Path) {
    let outdated = Configuration {
        voters: vec![IDENTITY.member.0],
        ..Configuration::default()
    };
    let source = backup::Source {
        view: &machine.applied_state().store.view(),
        applied: (machine.applied().index, machine.applied().term),
        configuration: &outdated.encode(),
        version: "",
    };
    let mut file = Vec::new();
    backup::write(&source, backup::compute_layout(&source).unwrap(), &mut file).unwrap();
    fs::write(path, file).unwrap();
}

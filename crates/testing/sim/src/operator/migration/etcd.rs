//! A model of how etcd reads and writes its files. It has its own code for the log, so that it can disagree with ours.

use crate::host::volume::Volume;
use crate::host::writes::{Writes, number};
use bytes::Bytes;
use model::pb::mvccpb::KeyValue;
use model::{Command, LogIndex, Request, Term};
use prost::Message;
use raft_engine::Configuration;
use raft_engine::consensus::HardState;
use snapshot::BboltReader;
use state_machine::membership::{Cluster, Member};
use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

/// Types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn Error>>;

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
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// It cannot write the file with which it tests `member/snap`.
    NotWritable,
    InvalidDatabase,
    NoLog,
    CorruptLog,
    DatabaseBehindLog,
}

/// An applied state, as etcd saves it.
pub(crate) struct State<'a> {
    pub view: &'a mvcc::View,
    pub cluster: &'a Cluster,
    pub applied: (LogIndex, Term),
}

/// A running etcd. Dropping it is a kill.
#[derive(Default)]
pub(crate) struct Etcd {
    /// The directory `member/snap`.
    snap: PathBuf,
    /// The last segment, and its records.
    tail: (PathBuf, Vec<u8>),
    crc: u32,
    pub member: u64,
    pub state: HardState,
    /// Index of the last accepted snapshot.
    snapshot: u64,
    entries: BTreeMap<u64, Entry>,
    /// The writes in the database, and in the entries after it.
    pub writes: Writes,
}

impl Etcd {
    pub(crate) fn start(volume: &Volume) -> Result<Etcd, Refusal> {
        let mut etcd = Etcd {
            snap: volume.dir.join("member/snap"),
            ..Etcd::default()
        };
        if etcd.snap.join(".touch").is_dir() {
            return Err(Refusal::NotWritable);
        }
        let path = etcd.snap.join("db");
        let mut database = read_database(&path).map_err(|_| Refusal::InvalidDatabase)?;
        let files = fs::read_dir(&volume.wal).into_iter().flatten().flatten();
        let mut segments: Vec<PathBuf> = files.map(|entry| entry.path()).collect();
        segments.retain(|path| path.file_name().is_some_and(|name| name.len() == 37));
        segments.sort();
        if segments.is_empty() {
            return Err(Refusal::NoLog);
        }
        etcd.read_log(segments).map_err(|_| Refusal::CorruptLog)?;
        if database.0 < etcd.snapshot {
            fs::rename(etcd.received(etcd.snapshot), &path).map_err(|_| Refusal::DatabaseBehindLog)?;
            database = read_database(&path).map_err(|_| Refusal::InvalidDatabase)?;
        }
        let later = etcd.entries.range(database.0 + 1..).map(|(_, entry)| entry);
        let puts = later.filter(|entry| entry.kind == 0).filter_map(|entry| {
            match Command::decode(entry.data.clone()).ok()?.request {
                Request::Put(put) => number(&put.key),
                _ => None,
            }
        });
        etcd.writes = database.1.into_iter().chain(puts).collect();
        Ok(etcd)
    }

    fn read_log(&mut self, segments: Vec<PathBuf>) -> Outcome {
        let mut snapshots = Vec::new();
        for path in segments {
            let (mut contents, mut at) = (fs::read(&path)?, 0);
            while let Some(field) = contents[at..].first_chunk().filter(|field| **field != [0; 8]) {
                let length = (u64::from_le_bytes(*field) << 8 >> 8) as usize;
                let frame = contents[at + 8..].get(..length.next_multiple_of(8));
                let record = Record::decode(&frame.ok_or("cut")?[..length])?;
                at += 8 + length.next_multiple_of(8);
                self.crc = match (record.kind, self.crc) {
                    (CRC, 0) => record.crc,
                    _ => crc32c::crc32c_append(self.crc, &record.data),
                };
                match record.kind {
                    _ if self.crc != record.crc => return Err("wrong checksum".into()),
                    METADATA => self.member = wal::Metadata::decode(&record.data).ok_or("no ID")?.member,
                    ENTRY => self.insert(Entry::decode(record.data)?),
                    STATE => self.state = HardState::decode(record.data).ok_or("no state")?,
                    SNAPSHOT => snapshots.push(Snapshot::decode(record.data)?.index),
                    _ => {}
                }
            }
            contents.truncate(at);
            self.tail = (path, contents);
        }
        let accepted = snapshots.into_iter().rfind(|index| *index <= self.state.commit);
        self.snapshot = accepted.unwrap_or(0);
        Ok(())
    }

    fn insert(&mut self, entry: Entry) {
        self.entries.split_off(&entry.index);
        self.entries.insert(entry.index, entry);
    }

    pub(crate) fn last_index(&self) -> u64 {
        let last = self.entries.keys().next_back();
        last.map_or(0, |index| *index).max(self.snapshot)
    }

    /// Appends the committed entries that it lacks, as a follower does.
    pub(crate) fn append(&mut self, committed: &[wal::Entry]) -> Outcome {
        let known = self.state.commit;
        for entry in committed.iter().filter(|entry| entry.index > known) {
            if self
                .entries
                .get(&entry.index)
                .is_none_or(|own| own.term != entry.term)
            {
                let entry = Entry {
                    kind: entry.kind.into(),
                    term: entry.term,
                    index: entry.index,
                    data: entry.data.clone(),
                };
                self.push(ENTRY, entry.encode_to_vec())?;
                self.insert(entry);
            }
        }
        Ok(())
    }

    pub(crate) fn commit(&mut self, term: u64, commit: u64) -> Outcome {
        let vote = if term == self.state.term {
            self.state.vote
        } else {
            0
        };
        self.state = HardState { term, vote, commit };
        self.push(STATE, self.state.encode())
    }

    pub(crate) fn save_database(&self, state: &State<'_>) -> Outcome {
        write_database(state, &self.snap.join("db"))
    }

    /// Saves the database of a leader's snapshot, without installing it.
    pub(crate) fn receive_database(&self, state: &State<'_>) -> Outcome {
        write_database(state, &self.received(state.applied.0.0))
    }

    fn received(&self, index: u64) -> PathBuf {
        self.snap.join(format!("{index:016x}.snap.db"))
    }

    /// Writes a `.snap` file and its record. The snapshot counts once its index is committed.
    pub(crate) fn save_snapshot(&mut self, state: &State<'_>) -> Outcome {
        let (cluster, (index, term)) = (state.cluster, state.applied);
        let configuration = Configuration {
            voters: cluster.voters().map(|member| member.id.0).collect(),
            learners: cluster.learners().map(|member| member.id.0).collect(),
            ..Configuration::default()
        };
        let configuration = configuration.encode();
        let members: Vec<_> = cluster.members().map(Member::to_pb).collect();
        let v2_store =
            state_machine::membership::v2_store(&members, &Vec::from_iter(cluster.removed()), "", 0);
        let (name, contents) = snapshot::snap_file(&source(state, &configuration), v2_store);
        fs::write(self.snap.join(name), contents)?;
        let snapshot = Snapshot {
            index: index.0,
            term: term.0,
            configuration,
        };
        if index.0 <= self.state.commit.max(self.last_index()) || self.received(index.0).exists() {
            self.snapshot = index.0;
        }
        self.push(SNAPSHOT, snapshot.encode_to_vec())
    }

    fn push(&mut self, kind: i64, data: Vec<u8>) -> Outcome {
        self.crc = crc32c::crc32c_append(self.crc, &data);
        let (crc, data) = (self.crc, data.into());
        let mut record = Record { kind, crc, data }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let flags = if padding > 0 {
            (0x80 | padding as u64) << 56
        } else {
            0
        };
        let (path, contents) = &mut self.tail;
        contents.extend((record.len() as u64 | flags).to_le_bytes());
        record.resize(record.len() + padding, 0);
        contents.extend(record);
        Ok(fs::write(path, [&contents[..], &[0; 64]].concat())?)
    }
}

/// Returns the applied index and the writes. bbolt initializes a file that is missing or empty.
fn read_database(path: &Path) -> Outcome<(u64, Writes)> {
    let mut writes = Writes::new();
    if fs::metadata(path).map_or(0, |found| found.len()) == 0 {
        return Ok((0, writes));
    }
    let database = BboltReader::open(path)?;
    database.versions(|_, _, kv| writes.extend(KeyValue::decode(kv).ok().and_then(|kv| number(&kv.key))))?;
    Ok((database.applied()?.0.0, writes))
}

fn source<'a>(state: &State<'a>, configuration: &'a [u8]) -> snapshot::Source<'a> {
    snapshot::Source {
        view: state.view,
        applied: state.applied,
        configuration,
        version: "",
    }
}

/// Writes a database whose row `confState` is that of a cluster before a restore, because etcd does not maintain it.
pub(crate) fn write_database(state: &State<'_>, path: &Path) -> Outcome {
    let outdated = Configuration {
        voters: vec![1],
        ..Configuration::default()
    };
    let (outdated, mut file) = (outdated.encode(), Vec::new());
    let source = source(state, &outdated);
    snapshot::write(&source, snapshot::compute_layout(&source)?, &mut file)?;
    Ok(fs::write(path, file)?)
}

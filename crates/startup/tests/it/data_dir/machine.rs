//! A machine with a data directory, and what its member must have.

use bytes::Bytes;
use model::pb::etcdserverpb::PutRequest;
use model::pb::membershippb::ClusterVersionSetRequest;
use model::{ClusterId, Command, KeyRange, MemberId, Request};
use mvcc::Read;
use prost::Message;
use raft_engine::Configuration;
use state_machine::StateMachine;
use state_machine::membership::{Change, ChangeKind, Cluster, Member, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use storage::Backend;
use tempfile::TempDir;

pub(super) const IDENTITY: startup::data_dir::Identity = startup::data_dir::Identity {
    member: MemberId(1),
    cluster: ClusterId(77),
};

/// Kind and data of an entry.
pub(super) type Payload = (u8, Bytes);

/// The acknowledged state of the cluster, and the place of the log.
#[derive(Clone)]
pub(super) struct Facts {
    pub keys: BTreeSet<Vec<u8>>,
    pub cluster: Cluster,
    /// Relative to the machine's root. The data directory is `volume/data`.
    pub wal_dir: &'static str,
    /// Number of keys and members that were created.
    pub counter: u64,
}

pub(super) struct Machine {
    pub root: TempDir,
    pub facts: Facts,
}

impl Machine {
    pub(super) fn new() -> Machine {
        let facts = Facts {
            keys: BTreeSet::new(),
            cluster: Cluster::new(IDENTITY.cluster),
            wal_dir: "volume/log",
            counter: 0,
        };
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("volume/data")).unwrap();
        Machine { root, facts }
    }

    /// Returns the paths of all files, with their contents.
    pub(super) fn files(&self) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
        let (mut files, mut pending) = (BTreeMap::new(), vec![self.root.path().to_owned()]);
        while let Some(path) = pending.pop() {
            let entries = fs::read_dir(&path).into_iter().flatten();
            pending.extend(entries.map(|entry| entry.unwrap().path()));
            files.insert(path.clone(), fs::read(path).ok());
        }
        files
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.root.path().join("volume/data")
    }

    pub(super) fn member(&self, path: &str) -> PathBuf {
        self.data_dir().join("member").join(path)
    }

    pub(super) fn wal_dir(&self) -> PathBuf {
        self.root.path().join(self.facts.wal_dir)
    }

    /// Checks a member that has replayed its log.
    pub(super) fn assert_complete(&self, machine: &StateMachine) {
        let mut keys = BTreeSet::new();
        let view = machine.applied_state().store.view();
        let scanned = view.scan(&KeyRange::all(), &mut |kv| {
            keys.insert(kv.key.to_vec());
            ControlFlow::Continue(())
        });
        scanned.unwrap();
        assert_eq!(keys, self.facts.keys, "acknowledged writes");
    }

    /// Returns the first entries of a cluster with three members.
    pub(super) fn found(&mut self) -> Vec<Payload> {
        let mut entries: Vec<_> = (0..3).map(|_| self.add_member()).collect();
        let ver = Version::new(3, 7).to_string();
        entries.push(request(Request::ClusterVersionSet(ClusterVersionSetRequest {
            ver,
        })));
        entries
    }

    pub(super) fn put(&mut self) -> Payload {
        self.facts.counter += 1;
        let key = format!("key{}", self.facts.counter).into_bytes();
        self.facts.keys.insert(key.clone());
        request(Request::Put(PutRequest {
            key: key.into(),
            ..PutRequest::default()
        }))
    }

    fn add_member(&mut self) -> Payload {
        self.facts.counter += 1;
        self.change(Change::Add(member(self.facts.counter)))
    }

    fn change(&mut self, change: Change) -> Payload {
        self.facts.cluster.apply(&change, None).unwrap();
        let kind = match change.kind() {
            ChangeKind::AddVoter => 0,
            ChangeKind::Remove => 1,
            ChangeKind::Update => 2,
            ChangeKind::AddLearner => 3,
        };
        let encoded = ConfChange {
            kind,
            member: change.member().0,
            context: change.encode(),
        };
        (1, encoded.encode_to_vec().into())
    }

    pub(super) fn configuration(&self) -> Configuration {
        let cluster = &self.facts.cluster;
        Configuration {
            voters: cluster.voters().map(|member| member.id.0).collect(),
            learners: cluster.learners().map(|member| member.id.0).collect(),
            ..Configuration::default()
        }
    }
}

fn member(id: u64) -> Member {
    Member {
        id: MemberId(id),
        peer_urls: vec![format!("http://m{id}:2380")],
        is_learner: false,
        name: String::new(),
        client_urls: Vec::new(),
    }
}

fn request(request: Request) -> Payload {
    (0, Command::new(1, request).encode())
}

/// `raftpb.ConfChange`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ConfChange {
    #[prost(int32, tag = "2")]
    pub kind: i32,
    #[prost(uint64, tag = "3")]
    pub member: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub context: Bytes,
}

pub(super) fn state_machine(backend: Arc<dyn Backend>) -> StateMachine {
    let options = state_machine::Options {
        cluster: IDENTITY.cluster,
        quota_bytes: None,
        mvcc: mvcc::Options::default(),
        lease: lease::Options::default(),
        tokens: Arc::new(state_machine::auth::Tokens::open("simple", Duration::from_secs(300)).unwrap()),
        learners_max: 1,
    };
    StateMachine::open(backend, options).unwrap()
}

/// Copies the files of a directory.
pub(super) fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

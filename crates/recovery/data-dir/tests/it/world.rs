//! A machine with a data directory, and what its member must have.

use crate::crash::{Image, write_image};
use apply::StateMachine;
use bytes::Bytes;
use membership::{Change, ChangeKind, Cluster, Member, Version};
use model::pb::etcdserverpb::PutRequest;
use model::pb::membershippb::ClusterVersionSetRequest;
use model::{ClusterId, Command, KeyRange, MemberId, Request};
use mvcc::Read;
use prost::Message;
use raft_engine::Configuration;
use std::collections::BTreeSet;
use std::fs;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage::Backend;
use support::SplitMix64;
use tempfile::TempDir;

pub const IDENTITY: data_dir::Identity = data_dir::Identity {
    member: MemberId(1),
    cluster: ClusterId(77),
};

/// Files of the operator, relative to the data directory and to the directory of the log.
const FOREIGN_IN_DATA_DIR: [&str; 3] = ["notes", "member/store.backup", "member/snap/backup.db"];
const FOREIGN_IN_WAL_DIR: [&str; 3] = ["backup.db", "my.wal", "spare-keys.tmp"];

/// Kind and data of an entry.
pub type Payload = (u8, Bytes);

/// The acknowledged state of the cluster, and the settings of a history.
#[derive(Clone)]
pub struct Facts {
    pub keys: BTreeSet<Vec<u8>>,
    pub cluster: Cluster,
    pub version: Version,
    /// Relative to the machine's root. The data directory is `volume/data`.
    pub wal_dir: &'static str,
    /// Number of keys and members that were created.
    pub counter: u64,
    pub has_foreign_files: bool,
}

pub struct World {
    pub root: TempDir,
    pub facts: Facts,
    pub random: SplitMix64,
}

impl World {
    pub fn new(seed: u64) -> World {
        let facts = Facts {
            keys: BTreeSet::new(),
            cluster: Cluster::new(IDENTITY.cluster),
            version: Version::new(3, 5 + (seed % 3) as u32),
            wal_dir: ["volume/data/member/wal", "volume/log", "volume"][(seed / 3 % 3) as usize],
            counter: 0,
            has_foreign_files: false,
        };
        let world = World::with(facts, &Image::new(), seed);
        fs::create_dir_all(world.data_dir()).unwrap();
        world
    }

    pub fn with(facts: Facts, image: &Image, seed: u64) -> World {
        // The model does not need real syncs, which would take most of its time.
        let root = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        write_image(root.path(), image);
        World {
            root,
            facts,
            random: SplitMix64(seed),
        }
    }

    pub fn pick(&mut self, choices: u64) -> u64 {
        self.random.below(choices)
    }

    pub fn data_dir(&self) -> PathBuf {
        self.root.path().join("volume/data")
    }

    pub fn member(&self, path: &str) -> PathBuf {
        self.data_dir().join("member").join(path)
    }

    pub fn wal_dir(&self) -> PathBuf {
        self.root.path().join(self.facts.wal_dir)
    }

    fn foreign_files(&self) -> Vec<PathBuf> {
        let in_data_dir = FOREIGN_IN_DATA_DIR.map(|name| self.data_dir().join(name));
        [
            in_data_dir,
            FOREIGN_IN_WAL_DIR.map(|name| self.wal_dir().join(name)),
        ]
        .concat()
    }

    pub fn add_foreign_files(&mut self) {
        for path in self.foreign_files() {
            fs::write(path, "the operator's").unwrap();
        }
        self.facts.has_foreign_files = true;
    }

    /// Checks a member that has replayed its log.
    pub fn assert_complete(&self, machine: &StateMachine) {
        let mut keys = BTreeSet::new();
        let view = machine.applied_state().store.view();
        let scanned = view.scan(&KeyRange::all(), &mut |kv| {
            keys.insert(kv.key.to_vec());
            ControlFlow::Continue(())
        });
        scanned.unwrap();
        assert_eq!(keys, self.facts.keys, "acknowledged writes");
        for path in self
            .foreign_files()
            .iter()
            .filter(|_| self.facts.has_foreign_files)
        {
            assert!(path.is_file(), "{path:?} was removed");
        }
    }

    /// Returns the first entries of a cluster with three members.
    pub fn found(&mut self) -> Vec<Payload> {
        let mut entries: Vec<_> = (0..3).map(|_| self.add_member(false)).collect();
        let ver = self.facts.version.to_string();
        entries.push(request(Request::ClusterVersionSet(ClusterVersionSetRequest {
            ver,
        })));
        entries
    }

    /// Returns a few entries, which count as acknowledged from now on.
    pub fn work(&mut self) -> Vec<Payload> {
        let mut entries = vec![self.put()];
        let learner = self.facts.cluster.learners().next().map(|member| member.id);
        let voter = self.facts.cluster.voters().nth(2).map(|member| member.id);
        match (self.pick(4), learner, voter) {
            (0 | 1, Some(learner), _) => entries.push(self.change(Change::Promote(learner))),
            (0 | 1, None, _) => entries.push(self.add_member(true)),
            (2, _, Some(voter)) => entries.push(self.change(Change::Remove(voter))),
            _ => {}
        }
        entries.push(self.put());
        entries
    }

    pub fn put(&mut self) -> Payload {
        self.facts.counter += 1;
        let key = format!("key{}", self.facts.counter).into_bytes();
        self.facts.keys.insert(key.clone());
        request(Request::Put(PutRequest {
            key: key.into(),
            ..PutRequest::default()
        }))
    }

    fn add_member(&mut self, is_learner: bool) -> Payload {
        self.facts.counter += 1;
        self.change(Change::Add(member(self.facts.counter, is_learner)))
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

    pub fn configuration(&self) -> Configuration {
        let cluster = &self.facts.cluster;
        Configuration {
            voters: cluster.voters().map(|member| member.id.0).collect(),
            learners: cluster.learners().map(|member| member.id.0).collect(),
            ..Configuration::default()
        }
    }
}

pub fn member(id: u64, is_learner: bool) -> Member {
    Member {
        id: MemberId(id),
        peer_urls: vec![format!("http://m{id}:2380")],
        is_learner,
        name: String::new(),
        client_urls: Vec::new(),
    }
}

fn request(request: Request) -> Payload {
    (0, Command::new(1, request).encode())
}

/// `raftpb.ConfChange`.
#[derive(Clone, PartialEq, Message)]
pub struct ConfChange {
    #[prost(int32, tag = "2")]
    pub kind: i32,
    #[prost(uint64, tag = "3")]
    pub member: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub context: Bytes,
}

pub fn state_machine(backend: Arc<dyn Backend>) -> StateMachine {
    let options = apply::Options {
        cluster: IDENTITY.cluster,
        quota_bytes: None,
        mvcc: mvcc::Options::default(),
        lease: lease::Options::default(),
        tokens: Arc::new(auth::Tokens::open("simple", Duration::from_secs(300)).unwrap()),
        learners_max: 1,
    };
    StateMachine::open(backend, options).unwrap()
}

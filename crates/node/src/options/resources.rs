//! What a node gets from the program that runs it.

use crate::{DiskSpace, Environment, LogArchive, Peers};
use model::{ClusterId, EventQueue, MemberId, pb};
use startup::data_dir::StoreOpener;
use std::path::PathBuf;
use std::sync::Arc;
use telemetry::traces::Tracer;

/// Measures a disk. May block.
type Measure<T> = Arc<dyn Fn() -> T + Send + Sync>;

/// The identity of a node, and its access to the disks, the network, time and randomness.
pub struct Resources {
    /// `<data-dir>`. Must exist; `member` and everything below it are created if missing.
    pub data_dir: PathBuf,
    /// Directory of the WAL if not `<data-dir>/member/wal`, for example on a separate disk.
    pub wal_dir: Option<PathBuf>,
    /// Storage of the WAL if not a directory of the file system.
    pub wal_files: Option<Arc<dyn wal::Dir>>,
    /// This member's name, published through raft.
    pub name: String,
    /// Client URLs, published through raft.
    pub client_urls: Vec<String>,
    /// How to initialize an empty data directory; ignored otherwise.
    pub bootstrap: Bootstrap,
    /// Start as the only member, with the existing data and all other members removed.
    pub force_new_cluster: bool,
    /// Whether clients can reach the member from the start. Otherwise they can after
    /// [`Leases::open_to_clients`](crate::Leases::open_to_clients).
    pub is_open_to_clients: bool,

    /// Memory that the process may use, by which the node sizes its buffers; `u64::MAX` if it is unknown.
    pub memory_bytes: u64,
    /// Returns the free bytes on the disk of the store, if they are known.
    pub store_free_bytes: Measure<Option<u64>>,
    /// Measures the disk of the log. With it, the log is retained for followers that return, as far as there is room.
    pub log_disk: Option<Measure<DiskSpace>>,

    /// Authentication tokens known to this member.
    pub tokens: Arc<state_machine::auth::Tokens>,
    /// Opens stores.
    pub open_store: StoreOpener,
    /// Requests to other members.
    pub peers: Arc<dyn Peers>,
    /// Carries raft messages.
    pub transport: Arc<dyn raft_engine::Transport>,
    /// Clocks and random numbers.
    pub environment: Arc<dyn Environment>,
    /// Receives the applied log, for continuous backup.
    pub archive: Option<Arc<dyn LogArchive>>,
    /// Receives the spans of traced requests. `None` to record none.
    pub tracer: Option<Arc<Tracer>>,
    /// Registry of the node's metrics.
    pub registry: prometheus::Registry,
    /// Receives the node's events. It can outlast the node, because a member starts a new one after each repair.
    pub events: EventQueue,
}

/// Initialization of a member without data.
#[derive(Clone, PartialEq, Debug)]
pub enum Bootstrap {
    /// Starts a new cluster. Every member must be given the same list.
    New {
        /// This member.
        member: MemberId,
        /// The cluster.
        cluster: ClusterId,
        /// All initial members, with peer URLs and ids.
        members: Vec<pb::etcdserverpb::Member>,
    },
    /// Joins a cluster that has added this member already and will send it the log or a snapshot.
    Join {
        /// Id that the cluster assigned to this member.
        member: MemberId,
        /// The cluster.
        cluster: ClusterId,
        /// Members of the cluster, including this one.
        members: Vec<pb::etcdserverpb::Member>,
    },
}

impl Bootstrap {
    /// Returns the bootstrap that a start has decided on.
    pub fn of(started: &startup::Started) -> Bootstrap {
        let (member, cluster) = (started.identity.member, started.identity.cluster);
        let members = started
            .members
            .iter()
            .map(state_machine::membership::Member::to_pb)
            .collect();
        match started.is_joining {
            true => Bootstrap::Join {
                member,
                cluster,
                members,
            },
            false => Bootstrap::New {
                member,
                cluster,
                members,
            },
        }
    }

    /// Returns the id of this member.
    pub fn member(&self) -> MemberId {
        match self {
            Bootstrap::New { member, .. } | Bootstrap::Join { member, .. } => *member,
        }
    }

    /// Returns the id of the cluster.
    pub(crate) fn cluster(&self) -> ClusterId {
        match self {
            Bootstrap::New { cluster, .. } | Bootstrap::Join { cluster, .. } => *cluster,
        }
    }

    /// Returns the members known before the log is applied.
    pub(crate) fn members(&self) -> &[pb::etcdserverpb::Member] {
        match self {
            Bootstrap::New { members, .. } | Bootstrap::Join { members, .. } => members,
        }
    }
}

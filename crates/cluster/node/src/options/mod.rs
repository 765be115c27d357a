//! Settings of a node.

pub(crate) mod environment;
mod for_tests;
pub(crate) mod log_archive;
pub(crate) mod peers;

use crate::{Environment, LogArchive, Peers, Quota};
use distributed_tracing::Tracer;
use model::{ClusterId, MemberId, pb};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Opens the store in a directory, creating it if it does not exist.
pub type StoreOpener = Arc<dyn Fn(&Path) -> storage::Result<Arc<dyn storage::Backend>> + Send + Sync>;

/// Settings of one member, and its interfaces to the store, the network, time and randomness.
#[derive(Clone)]
pub struct Options {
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
    /// Continue at the revision of the data after a restore or a forced recovery, as etcd does.
    pub keeps_revision: bool,
    /// Index up to which the operator accepts that the log has lost synced entries.
    pub accepted_log_loss: u64,

    /// Heartbeat interval, which is also the length of a raft tick.
    pub heartbeat: Duration,
    /// Time without a heartbeat after which followers start an election.
    pub election_timeout: Duration,
    /// Start an election immediately after a restart instead of waiting for most of the first election timeout.
    pub initial_election_tick_advance: bool,
    /// Enable PreVote: a member that rejoins does not depose the leader.
    pub pre_vote: bool,

    /// Applied entries between two truncations of the log.
    pub snapshot_count: u64,
    /// Maximum time until applied entries are flushed to the store, which allows the log before them to be truncated.
    /// Entries of 4 MiB or more wait for a tenth of it.
    pub flush_age: Duration,
    /// Entries kept in the log after a truncation for followers that lag.
    pub snapshot_catchup_entries: u64,
    /// Log a warning if applying a request takes longer.
    pub slow_apply: Duration,
    /// Maximum size of an encoded request in bytes; larger ones are rejected.
    pub request_bytes_max: usize,
    /// Maximum number of keys that a transaction may visit; see [`apply::txn_cost`].
    pub txn_keys_max: u64,
    /// Logical size of the store in bytes above which writes are rejected; `None` for no quota.
    pub quota_bytes: Option<u64>,
    /// Reactions to a store that fills up.
    pub space: SpaceOptions,
    /// Maximum number of learners in the cluster. Must be equal on all members.
    pub learners_max: usize,
    /// Reject membership changes that endanger the quorum.
    pub strict_reconfig_check: bool,
    /// As leader, do not raise the cluster version, so that members of that version can still return.
    pub keep_cluster_version: bool,
    /// Automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Revisions removed in one step of a physical compaction.
    pub compaction_batch: usize,
    /// Pause between two such steps.
    pub compaction_pause: Duration,
    /// After the start, defragment if at least this many logical bytes can be freed.
    pub defrag_threshold: Option<u64>,
    /// Compute etcd's hash at each compaction, so that members can be compared.
    pub compaction_hash: bool,
    /// Values of at least this many bytes are stored only in the version log; `None` for the default.
    pub large_value_bytes: Option<u32>,
    /// Memory for the newest version of every key; see [`mvcc::Options::row_cache_bytes`].
    pub row_cache_bytes: usize,
    /// Settings of the watch hub.
    pub watch: watch::Options,
    /// Interval of the checkpoints that keep a new leader from restarting long leases; see
    /// [`lease::Options::checkpoint_interval`].
    pub lease_checkpoint_interval: Duration,
    /// Server version of this program in etcd's numbering, such as `3.7.1`.
    pub version: String,

    /// Authentication tokens known to this member.
    pub tokens: Arc<auth::Tokens>,
    /// Cost of new password hashes.
    pub bcrypt_cost: u32,
    /// Settings of the WAL.
    pub wal: wal::Options,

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
}

/// Reactions to a store that fills up. The default is none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SpaceOptions {
    /// Deactivate the NOSPACE alarm of this member after a tenth of the quota has been free for this time. `None`: only
    /// clients deactivate it, as in etcd, and a full store is not compacted for Kubernetes.
    pub alarm_clear_delay: Option<Duration>,
    /// Log a warning when the store reaches this percentage of its quota; `None` for no warning.
    pub warning_percent: Option<u64>,
    /// Limits for prefixes and users. Members can have different ones, but each checks only the writes that it receives.
    pub quotas: Vec<Quota>,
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

/// Automatic compaction mode.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum AutoCompaction {
    /// Disabled: only clients compact.
    #[default]
    Off,
    /// Removes history older than this.
    Periodic(Duration),
    /// Keeps this many revisions.
    Revisions(i64),
}

impl Bootstrap {
    /// Returns the bootstrap that a start has decided on.
    pub fn of(started: &startup::Started) -> Bootstrap {
        let (member, cluster) = (started.identity.member, started.identity.cluster);
        let members = started.members.iter().map(membership::Member::to_pb).collect();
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
    pub fn cluster(&self) -> ClusterId {
        match self {
            Bootstrap::New { cluster, .. } | Bootstrap::Join { cluster, .. } => *cluster,
        }
    }

    /// Returns the members known before the log is applied.
    pub fn members(&self) -> &[pb::etcdserverpb::Member] {
        match self {
            Bootstrap::New { members, .. } | Bootstrap::Join { members, .. } => members,
        }
    }
}

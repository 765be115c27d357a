//! What a node starts with: its [`Options`], which are plain values, and its [`Resources`](crate::Resources).

pub(crate) mod environment;
mod for_tests;
pub(crate) mod log_archive;
pub(crate) mod no_peers;
pub(crate) mod peers;
pub(crate) mod resources;

use crate::{CorruptionChecks, Quota};
use std::time::Duration;

/// Maximum size in bytes of the applied entries kept for followers that lag, in memory and in the log that a start reads.
const RETAINED_BYTES_MAX: u64 = 32 << 20;

/// Settings of a node. They do not change while it runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// Settings of the raft engine, apart from its timing.
    pub raft: raft_engine::Tuning,
    /// Settings of the WAL.
    pub wal: wal::Options,
    /// Settings of the key store.
    pub mvcc: mvcc::Options,
    /// Settings of the watch hub.
    pub watch: watch::Options,

    /// Serve the whole API while this member is a learner.
    pub is_replica: bool,
    /// Continue at the revision of the data after a restore or a forced recovery, as etcd does.
    pub keeps_revision: bool,
    /// Index up to which the operator accepts that the log has lost synced entries.
    pub accepted_log_loss: u64,

    /// Heartbeat interval, which is also the length of a raft tick.
    pub heartbeat: Duration,
    /// Time without a heartbeat after which followers start an election.
    pub election_timeout: Duration,

    /// Maximum time until applied entries are flushed to the store, which allows the log before them to be truncated.
    /// Entries of 4 MiB or more wait for a tenth of it.
    pub flush_age: Duration,
    /// Log a warning if applying a request takes longer.
    pub slow_apply: Duration,
    /// Maximum size of an encoded request in bytes; larger ones are rejected.
    pub request_bytes_max: usize,
    /// Maximum number of keys that a transaction may visit; see [`state_machine::txn_cost`].
    pub txn_keys_max: u64,
    /// Logical size of the store in bytes above which writes are rejected; `None` for no quota.
    pub quota_bytes: Option<u64>,
    /// Whether that quota stands for the one of the voters; see [`Maintenance::inherit_quota`](crate::Maintenance::inherit_quota).
    pub is_quota_inherited: bool,
    /// As a voter, discard the oldest history when the store is nearly full. Only live keys then raise the NOSPACE alarm.
    pub compact_when_full: bool,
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
    /// Memory for the changes of one revision; see [`mvcc::Store::limit_revision_bytes`]. No result depends on it.
    /// `None` lets it follow the memory of the process.
    pub revision_bytes_max: Option<usize>,
    /// Time between two verifications of all files; `None` for none.
    pub verify_files_interval: Option<Duration>,
    /// Comparisons of the members' data.
    pub corruption_checks: CorruptionChecks,
    /// Interval of the checkpoints that keep a new leader from restarting long leases; see
    /// [`lease::Options::checkpoint_interval`].
    pub lease_checkpoint_interval: Duration,
    /// Server version of this program in etcd's numbering, such as `3.7.1`.
    pub version: String,

    /// Cost of new password hashes.
    pub bcrypt_cost: u32,
    /// Passwords that are checked at the same time.
    pub password_checks_max: usize,
    /// Users whose verified password is cached; 0 turns the cache off.
    pub password_cache_size: usize,
}

impl Default for Options {
    fn default() -> Options {
        // Half of the cores, because requests for keys have priority.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Options {
            raft: raft_engine::Tuning::default(),
            wal: wal::Options::default(),
            mvcc: mvcc::Options::default(),
            watch: watch::Options::default(),
            is_replica: false,
            keeps_revision: false,
            accepted_log_loss: 0,
            heartbeat: Duration::from_millis(100),
            election_timeout: Duration::from_secs(1),
            // A busy store is then flushed every minute, which bounds the replay after a crash.
            flush_age: Duration::from_secs(600),
            slow_apply: Duration::from_millis(100),
            request_bytes_max: 1536 * 1024,
            txn_keys_max: state_machine::txn_cost::TXN_KEYS_MAX,
            quota_bytes: Some(2 << 30),
            is_quota_inherited: false,
            compact_when_full: false,
            space: SpaceOptions::default(),
            learners_max: 1,
            strict_reconfig_check: true,
            keep_cluster_version: false,
            auto_compaction: AutoCompaction::Off,
            compaction_batch: 1000,
            compaction_pause: Duration::from_millis(10),
            defrag_threshold: None,
            revision_bytes_max: None,
            verify_files_interval: None,
            corruption_checks: CorruptionChecks::default(),
            lease_checkpoint_interval: Duration::from_secs(10),
            version: "3.7.1".into(),
            bcrypt_cost: 10,
            password_checks_max: (cores / 2).clamp(2, 16),
            password_cache_size: 10_000,
        }
    }
}

impl Options {
    /// Sizes the buffers for a process that may use `memory_bytes`.
    pub(crate) fn fit_memory(&mut self, memory_bytes: u64) {
        let retained_max = RETAINED_BYTES_MAX.min(memory_bytes / 16);
        self.raft.log_retain_bytes = self.raft.log_retain_bytes.min(retained_max);
        if memory_bytes != u64::MAX {
            // The smallest members have nothing to spare.
            self.watch.reserve_bytes = (memory_bytes.saturating_sub(256 << 20) / 16) as usize;
        }
    }

    /// Returns the memory for the changes of one revision, unless the state machine's default applies.
    pub(crate) fn revision_bytes(&self, memory_bytes: u64) -> Option<usize> {
        // A piece of a large request is copied several times on its way to the disk. The default size suits 1 GiB.
        let fitted = (memory_bytes < 1 << 30).then_some(memory_bytes as usize / 128);
        self.revision_bytes_max.or(fitted)
    }

    /// Returns whether the store has a quota, or can get one from the voters.
    pub(crate) fn may_have_quota(&self) -> bool {
        self.quota_bytes.is_some() || self.is_quota_inherited
    }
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

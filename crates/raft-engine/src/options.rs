//! Configuration of an engine.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::{DEFAULT_LEADER_PRIORITY, Fault, Observer};

/// The limits and switches of an engine, which depend neither on its member nor on its timing.
#[derive(Clone, Debug)]
pub struct Tuning {
    /// Run a pre-vote before raising the term, so that a member that comes back does not depose a leader.
    pub pre_vote: bool,
    /// Start with the election timer advanced, so that the first election of a cluster takes one tick.
    pub initial_election_tick_advance: bool,
    /// A leader hands over to a member with a higher priority once that has caught up and is healthy, unless it leads
    /// because of [`Handle::transfer_leader`](crate::Handle::transfer_leader).
    pub leader_priority: u16,
    /// As the leader, hand over for any [reason](crate::HandoverReason) without being asked.
    pub auto_handover: bool,
    /// Let requests at followers take one round trip between members instead of two. A follower can then commit
    /// [some entries](crate::StateMachine::early_commits) before the leader does.
    pub one_round_trip: bool,
    /// How much later a follower may hear of commits while writes follow each other closely, if it has no
    /// [watchers](crate::Observer::is_watched) and sends no requests.
    pub commit_notice_delay: Duration,
    /// Segments of the log that outlast their release, so that the log continues a store that was copied earlier.
    pub kept_segments: u16,
    /// Applied entries between two snapshot markers, each of which releases the log before it (etcd's
    /// `--snapshot-count`).
    pub snapshot_count: u64,
    /// Applied entries kept for slow followers (etcd's `--snapshot-catchup-entries`). A follower that is further behind
    /// gets a snapshot.
    pub log_retain_entries: u64,
    /// Maximum size in bytes of the applied entries kept. Takes precedence over `log_retain_entries`. The only member of a
    /// cluster keeps at most 2 MiB.
    pub log_retain_bytes: u64,
    /// Maximum number of queued proposals; more are rejected.
    pub proposals_waiting_max: usize,
    /// Maximum size in bytes of the queued proposals; more are rejected.
    pub proposals_waiting_bytes_max: usize,
    /// Maximum number of pending reads; more are rejected.
    pub reads_waiting_max: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            pre_vote: true,
            initial_election_tick_advance: true,
            leader_priority: DEFAULT_LEADER_PRIORITY,
            auto_handover: true,
            one_round_trip: true,
            commit_notice_delay: Duration::from_millis(10),
            kept_segments: 0,
            snapshot_count: 10_000,
            log_retain_entries: 5_000,
            log_retain_bytes: 64 << 20,
            proposals_waiting_max: 100_000,
            proposals_waiting_bytes_max: 128 << 20,
            reads_waiting_max: 100_000,
        }
    }
}

/// Settings of one engine. [`Options::new`] returns etcd's defaults.
#[derive(Clone)]
pub struct Options {
    /// ID of this member, not 0.
    pub id: u64,
    /// Length of a tick, and of the leader's heartbeat interval.
    pub heartbeat_interval: Duration,
    /// Ticks without a leader before a member starts an election: a random number between this and twice as many.
    pub election_ticks: usize,
    /// Limits and switches.
    pub tuning: Tuning,
    /// Whether the state was restored, and has had no leader since. The member then waits for
    /// [`Handle::give_up_lost_entries`](crate::Handle::give_up_lost_entries).
    pub is_restored: bool,
    /// How long proposals and reads wait for a leader before they are dropped.
    pub request_timeout: Duration,
    /// Returns whether the caller of a proposal has given up. Such a proposal is dropped if it is still queued: without
    /// a leader, during a leadership transfer, or behind a slow disk. Called only for proposals that have waited since
    /// an earlier tick, on any thread that uses the engine. Must return at once.
    pub is_abandoned: Arc<dyn Fn(&Bytes) -> bool + Send + Sync>,
    /// Directory for checkpoints being sent and snapshots being installed, used by the engine alone. It must be on the
    /// file system of the store, so that hard links and renames work. Created if missing.
    pub snapshot_dir: PathBuf,
    /// Random seed of election timeouts, and boot ID in read contexts. Must differ between boots.
    pub seed: u64,
    /// The monotonic clock for ticks and measurements. Replicated data never depends on it.
    pub clock: Arc<dyn Fn() -> Instant + Send + Sync>,
    /// Receives role changes and measurements.
    pub observer: Arc<dyn Observer>,
    /// Called once, on an engine thread, when the engine cannot continue. Nothing is acknowledged afterwards; the
    /// process should log the fault and exit.
    pub on_fault: Arc<dyn Fn(Fault) + Send + Sync>,
}

impl Options {
    /// Returns etcd's defaults for a member, with an observer that does nothing and a fault handler that only logs.
    pub fn new(id: u64, seed: u64, snapshot_dir: PathBuf) -> Self {
        Self {
            id,
            heartbeat_interval: Duration::from_millis(100),
            election_ticks: 10,
            tuning: Tuning::default(),
            is_restored: false,
            request_timeout: Duration::from_secs(7),
            is_abandoned: Arc::new(|_| false),
            snapshot_dir,
            seed,
            clock: Arc::new(system_clock),
            observer: Arc::new(()),
            on_fault: Arc::new(|fault| tracing::error!(%fault, "raft engine stopped")),
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the edge where ticks and measurements come from"
)]
fn system_clock() -> Instant {
    Instant::now()
}

/// How a member joins its cluster.
#[derive(Clone, Debug)]
pub enum Bootstrap {
    /// A new cluster. The log begins with one configuration change per member, in this order, at term 1, exactly like
    /// etcd's. All members of the new cluster must get the same list.
    New(Vec<Member>),
    /// A new member of an existing cluster. It starts empty and gets everything from the leader.
    Join,
    /// A member that already has a log.
    Restart,
}

/// A member of a new cluster.
#[derive(Clone, Debug)]
pub struct Member {
    /// The member's ID, not 0.
    pub id: u64,
    /// Context of its configuration change, for example the encoded member.
    pub context: Bytes,
}

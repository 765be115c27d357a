//! Events and measurements that an engine reports.

use std::time::Duration;

use bytes::Bytes;

use crate::{HandoverReason, Role, UnknownOutcome};

/// Receives events as they happen, on engine threads. Methods must return at once; by default they do nothing.
pub trait Observer: Send + Sync + 'static {
    /// Role, term or known leader changed. Called by the raft thread, in order, before it sends any message in the new
    /// role. So an observer learns that a leader stepped down before any other member can learn of it.
    fn leader_changed(&self, _change: &LeaderChange) {}
    /// Proposals were appended to the log or forwarded to the leader.
    fn proposed(&self, _count: usize) {}
    /// Proposals were dropped: no leader was found in time, the log was full, or their callers had given up.
    fn proposals_failed(&self, _count: usize) {}
    /// Returns whether a proposal is withdrawn that waits for a leader. If so, it will never be committed. Called for each
    /// such proposal of this member after [`Handle::withdraw_waiting`](crate::Handle::withdraw_waiting).
    fn withdraw(&self, _proposal: &Bytes) -> bool {
        false
    }
    /// A proposal of this member may or may not be committed, and is not repeated. It may also have been applied already.
    fn outcome_unknown(&self, _proposal: &Bytes, _reason: UnknownOutcome) {}
    /// The same for the configuration change with this ID. Those are never repeated.
    fn change_outcome_unknown(&self, _id: u64, _reason: UnknownOutcome) {}
    /// Number of queued proposals.
    fn proposals_waiting(&self, _count: usize) {}
    /// Returns whether anybody follows this member's state without sending requests through it.
    fn is_watched(&self) -> bool {
        true
    }
    /// The commit index increased.
    fn committed(&self, _index: u64) {}
    /// Entries go to the state machine. Called before any message tells another member that they are committed.
    fn handed_out(&self, _entries: &[wal::Entry]) {}
    /// This leader allows followers to commit an entry that it has not committed itself. Called before any message says so.
    fn granted(&self, _entry: &wal::Entry) {}
    /// A group was applied.
    fn applied(&self, _index: u64, _entries: usize, _took: Duration) {}
    /// A group of log records was written.
    fn log_written(&self, _written: &LogWrite) {}
    /// The WAL's disk has not completed a write within the election timeout (`true`), or has recovered (`false`).
    fn disk_stalled(&self, _stalled: bool) {}
    /// This leader has begun to hand over by itself.
    fn handover(&self, _reason: HandoverReason) {}
    /// This member has begun to [lag](crate::Health::is_lagging) (`true`), or has caught up (`false`).
    fn lagging(&self, _is_lagging: bool) {}
    /// A ReadIndex round was confirmed or failed.
    fn reads_confirmed(&self, _count: usize, _ok: bool) {}
    /// A tick, and with it the leader's heartbeat, was late.
    fn heartbeat_late(&self, _by: Duration) {}
    /// The installation of a snapshot from the leader started (`true`) or finished (`false`).
    fn installing_snapshot(&self, _now: bool) {}
    /// Something has happened that an operator should know of.
    #[doc(hidden)]
    fn notice(&self, _notice: Notice) {}
}

/// A rare event for [`Observer::notice`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Notice {
    /// This leader has begun a transfer that a caller has requested.
    Transfer,
    /// This leader has begun to hand over by itself.
    Handover {
        to: u64,
        reason: HandoverReason,
        own_ms: u64,
        successor_ms: u64,
    },
    /// The store has applied nothing for two election timeouts (`true`), or has recovered (`false`).
    StoreStalled(bool),
    /// A snapshot for a follower was created at this index.
    SnapshotCreated(u64),
    /// The leader's snapshot at this index was installed.
    SnapshotInstalled(u64),
    /// The start continues the installation of a snapshot.
    InstallationResumed,
}

impl Observer for () {}

/// A write to the log.
#[derive(Clone, Copy, Debug)]
pub struct LogWrite {
    /// Size of the entries in bytes.
    pub bytes: usize,
    /// The entries; `None` if only the state of raft was written.
    pub entries: Option<EntryRange>,
    /// Duration of the write.
    pub write: Duration,
    /// Duration of the fdatasync, if there was one.
    pub sync: Option<Duration>,
}

/// Consecutive log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryRange {
    /// Index of the first one.
    pub first: u64,
    /// Index of the last one.
    pub last: u64,
}

/// The state after a change of role, term or leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    /// Current term.
    pub term: u64,
    /// The leader known to this member, 0 if none.
    pub leader: u64,
    /// This member's role.
    pub role: Role,
}

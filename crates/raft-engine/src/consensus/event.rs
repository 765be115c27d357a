//! Input and output of the consensus core: events and effects.

use bytes::Bytes;
use wal::Entry;

use crate::{
    AppliedPosition, ConfChange, ConfChangeResult, LeaderChange, PeerMessage, ReadError, TransferError,
};

/// An event that the core must process.
#[derive(Debug)]
pub enum Event {
    /// One heartbeat interval has passed.
    Tick,
    /// Proposals, in order.
    Propose(Vec<Bytes>),
    /// Proposals that only the leader of `term` may make. Dropped, never forwarded, if this member does not lead in
    /// `term`.
    ProposeAsLeader {
        /// The term.
        term: u64,
        /// Proposals, in order.
        proposals: Vec<Bytes>,
    },
    /// A configuration change to propose.
    ProposeChange(ConfChange),
    /// A message from a peer. A snapshot message is accepted only with the ID of the directory that holds its files.
    Message(PeerMessage, Option<u64>),
    /// The write with this number, and all before it, are durable.
    Persisted(u64),
    /// Entries up to `index` were applied. `changes` are the configuration changes among them, in order, each with the
    /// configuration that the apply thread computed for it.
    Applied {
        /// Highest applied index.
        index: u64,
        /// The applied configuration changes.
        changes: Vec<AppliedChange>,
    },
    /// The state up to this index survives a crash without the log.
    Durable(u64),
    /// Requests a read index. The outcome is returned under this ID.
    Read(u64),
    /// Transfers leadership. The outcome is returned under `number`.
    Transfer {
        /// The new leader.
        to: u64,
        /// ID of the request.
        number: u64,
    },
    /// Starts an election now.
    Campaign,
    /// Messages to this member were lost.
    Unreachable(u64),
    /// A snapshot was sent to this member, or could not be sent.
    SnapshotSent {
        /// The member.
        to: u64,
        /// Whether it arrived.
        ok: bool,
    },
    /// The requested checkpoint was created.
    SnapshotMade {
        /// ID of the checkpoint.
        token: u64,
        /// Position of the state in it.
        applied: AppliedPosition,
    },
    /// The requested checkpoint could not be created.
    SnapshotNotMade,
    /// The WAL's disk has stalled (`true`) or recovered (`false`).
    DiskStalled(bool),
}

/// A configuration change that was applied.
#[derive(Clone, Debug)]
pub struct AppliedChange {
    /// Index of its entry.
    pub index: u64,
    /// The change.
    pub change: ConfChange,
    /// The state machine's decision.
    pub result: ConfChangeResult,
    /// The configuration after this entry.
    pub configuration: crate::Configuration,
}

/// Actions for the caller to execute, field by field in this order.
#[derive(Debug, Default)]
pub struct Effects {
    /// Role, term or leader changed. Publish this before sending anything.
    pub role: Option<LeaderChange>,
    /// Messages to send at once.
    pub messages: Vec<PeerMessage>,
    /// Snapshot messages, each with the token of the checkpoint to send.
    pub snapshots: Vec<(PeerMessage, u64)>,
    /// A group of records to write to the log.
    pub write: Option<Write>,
    /// A snapshot to install, before the committed entries of these and later effects.
    pub install: Option<SnapshotInstall>,
    /// Entries to apply, in order, without gaps from one `Effects` to the next.
    pub committed: Vec<Entry>,
    /// Outcomes of reads. The index is confirmed, but may not be applied yet.
    pub reads: Vec<(u64, Result<u64, ReadError>)>,
    /// Outcomes of leadership transfers.
    pub transfers: Vec<(u64, Result<(), TransferError>)>,
    /// Create a checkpoint and report `SnapshotMade` or `SnapshotNotMade`.
    pub make_snapshot: bool,
    /// Tokens of checkpoints that are no longer needed.
    pub drop_snapshots: Vec<u64>,
    /// IDs of received snapshot directories that raft does not need.
    pub rejected_snapshot_files: Vec<u64>,
    /// Save a snapshot marker at this position and release the log before it.
    pub snapshot_marker: Option<AppliedPosition>,
    /// Proposals that were appended to the log or forwarded to the leader.
    pub proposed: ProposalStats,
    /// Proposals that were dropped.
    pub failed: ProposalStats,
}

impl Effects {
    /// Returns whether there is nothing to do.
    pub(crate) fn is_empty(&self) -> bool {
        self.role.is_none()
            && self.messages.is_empty()
            && self.snapshots.is_empty()
            && self.write.is_none()
            && self.install.is_none()
            && self.committed.is_empty()
            && self.reads.is_empty()
            && self.transfers.is_empty()
            && !self.make_snapshot
            && self.drop_snapshots.is_empty()
            && self.rejected_snapshot_files.is_empty()
            && self.snapshot_marker.is_none()
            && self.proposed.proposals == 0
            && self.failed.proposals == 0
    }
}

/// Number and size of proposals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProposalStats {
    /// Number of proposals.
    pub proposals: usize,
    /// Their total size in bytes.
    pub bytes: usize,
}

impl ProposalStats {
    pub(super) fn add(&mut self, bytes: usize) {
        self.proposals += 1;
        self.bytes += bytes;
    }

    pub(super) fn remove(&mut self, bytes: usize) {
        self.proposals -= 1;
        self.bytes -= bytes;
    }
}

/// A group of log records that becomes durable atomically. Groups are written in the order of their numbers.
#[derive(Clone, Debug)]
pub struct Write {
    /// Number to report with `Persisted`.
    pub number: u64,
    /// Replaces the whole log before the entries are appended. First, its files must be in the directory where a
    /// restart looks for them.
    pub snapshot: Option<SnapshotInstall>,
    /// Entries to append. If the first one's index exists already, its entry and all after it are replaced.
    pub entries: Vec<Entry>,
    /// The new hard state.
    pub hard_state: Option<HardState>,
    /// False if only the commit index changed. Such a write needs neither a sync nor a report.
    pub must_sync: bool,
}

/// A snapshot that raft has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInstall {
    /// ID of the directory with its files.
    pub files: u64,
    /// Position of the state in it.
    pub applied: AppliedPosition,
}

/// Raft's persistent state besides the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// Current term.
    pub term: u64,
    /// The member that this one voted for in this term, 0 if none.
    pub vote: u64,
    /// Highest index known to be committed.
    pub commit: u64,
}

impl HardState {
    /// Makes a recovered state consistent with the applied index and the last entry of the log.
    ///
    /// The commit index is written without a sync, and a torn tail may have removed the last hard state but not the
    /// entries before it. Both can be restored safely: applied implies committed, and a vote that was not durable was
    /// never sent.
    pub fn repaired(mut self, applied: u64, last_index: u64, last_term: u64) -> Self {
        self.commit = self.commit.min(last_index).max(applied);
        if self.term < last_term {
            self.term = last_term;
            self.vote = 0;
        }
        self
    }

    /// Encodes the state as etcd's `raftpb.HardState`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(24);
        for (field, value) in (1..).zip([self.term, self.vote, self.commit]) {
            crate::encoding::wire::put_number(&mut out, field, value);
        }
        out
    }

    /// Decodes the result of [`encode`](Self::encode). Returns `None` if the bytes are corrupt.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let mut state = Self::default();
        let mut fields = crate::encoding::wire::Fields::new(bytes);
        while let Some((field, value)) = fields.next_field().ok()? {
            match field {
                1 => state.term = value.number().ok()?,
                2 => state.vote = value.number().ok()?,
                3 => state.commit = value.number().ok()?,
                _ => {}
            }
        }
        Some(state)
    }
}

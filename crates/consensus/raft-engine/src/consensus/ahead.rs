//! Applies committed entries before this member's own log has them on disk.
//!
//! A committed entry is durable on a quorum, so its caller need not wait for one more disk. Raft 0.7 returns only entries
//! that are durable here, and panics if a later one is reported as applied. So this module takes the later ones from the
//! log itself, and raft learns that they are applied once it has returned them too.
//!
//! The state machine keeps the writes of such entries in memory until [`RaftCore::log_durable`] covers them. Configuration
//! changes always wait for the disk.

use seeded_bugs::SeededBug;
use wal::Entry;

use super::RaftCore;

/// Limits for the entries that are ahead of the disk. Readers of the state must search their writes.
const ENTRIES_MAX: u64 = 4096;
const BYTES_MAX: u64 = 16 << 20;

pub(super) struct ApplyPositions {
    /// Whether the state machine can keep writes in memory.
    may_run_ahead: bool,
    /// Last entry that raft has returned, or the last snapshot. It is committed, and durable here.
    durable: u64,
    /// Last entry passed to the state machine.
    pub handed_out: u64,
    /// Last entry that it has applied.
    pub applied: u64,
}

impl ApplyPositions {
    pub fn new(applied: u64) -> Self {
        Self {
            may_run_ahead: false,
            durable: applied,
            handed_out: applied,
            applied,
        }
    }

    /// Records that a snapshot is durable, and is passed to the state machine.
    pub fn installing(&mut self, index: u64) {
        (self.durable, self.handed_out) = (index, index);
    }
}

impl RaftCore {
    /// Lets entries be applied that are beyond [`log_durable`](Self::log_durable).
    pub(crate) fn allow_applying_ahead(&mut self) {
        self.positions.may_run_ahead = !SeededBug::LeaderWaitsForOwnDisk.is_on();
    }

    /// Returns the index up to which the state may become durable.
    pub(crate) fn log_durable(&self) -> u64 {
        self.positions.durable
    }

    /// Processes an entry that raft has returned as committed and durable.
    pub(super) fn entry_returned(&mut self, entry: Entry) {
        self.positions.durable = entry.index;
        if entry.index > self.positions.handed_out {
            self.hand_out(entry);
        }
    }

    fn hand_out(&mut self, entry: Entry) {
        self.positions.handed_out = entry.index;
        self.history.committed(entry.index, entry.term);
        self.sent.committed(&entry);
        self.sent_changes.committed(&entry);
        self.effects.committed.push(entry);
    }

    /// Hands out the committed entries that wait only for this member's disk. Call when raft has no Ready.
    pub(super) fn apply_ahead(&mut self) {
        let committed = match SeededBug::AppliedBeforeCommit.is_on() {
            true => self.log().last(),
            false => self.committed(),
        };
        // A follower with an ordinary disk would gain little for the work of holding writes. A checkpoint needs a store that
        // has all writes.
        let is_wanted = self.positions.may_run_ahead
            && self.positions.handed_out < committed
            && (self.is_leader() || self.has_slow_log())
            && self.catch_up.checkpoint_from.is_none()
            && !self.is_installing();
        if !is_wanted {
            return;
        }
        let durable = self.positions.durable;
        for index in self.positions.handed_out + 1..=committed.min(durable + ENTRIES_MAX) {
            match self.log().get(index) {
                Some(entry) if entry.kind == 0 && self.log().bytes(durable, index) <= BYTES_MAX => {
                    self.hand_out(entry.clone());
                }
                _ => return,
            }
        }
    }

    /// Tells raft what is applied, as far as it may know, and compacts the log.
    pub(super) fn advance_applied(&mut self) {
        let log = &self.raw.raft.raft_log;
        let index = self
            .positions
            .applied
            .min(self.positions.durable)
            .min(log.persisted);
        if index > log.applied {
            self.raw.advance_apply_to(index);
            self.compact(index);
        }
    }
}

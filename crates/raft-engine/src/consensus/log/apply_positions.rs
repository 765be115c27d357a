//! Applies committed entries before this member's own log has them on disk.
//!
//! A committed entry is durable on a quorum, so its caller need not wait for one more disk. Raft 0.7 returns only entries
//! that are durable here, and panics if a later one is reported as applied. So this module takes the later ones from the
//! log itself, and raft learns that they are applied once it has returned them too.
//!
//! The state machine keeps the writes of such entries in memory until [`ApplyPositions::durable`] covers them. Configuration
//! changes always wait for the disk.

use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use crate::consensus::raft_node::RaftNode;
use crate::consensus::violation::{InvariantViolation, ensure};

/// Limit for the entries that are ahead of the disk, whose writes stay in memory. It lasts for 30 seconds of 1,000 small
/// writes per second. Their size is limited to one window.
const ENTRIES_MAX: u64 = 32_768;

pub(crate) struct ApplyPositions {
    /// Whether the state machine can keep writes in memory.
    pub(crate) may_run_ahead: bool,
    /// Last entry that raft has returned, or the last snapshot. It is committed, and durable here.
    pub(crate) durable: u64,
    /// Last entry passed to the state machine.
    pub(crate) handed_out: u64,
    /// Last entry that it has applied.
    pub(crate) applied: u64,
}

impl ApplyPositions {
    pub(crate) fn new(applied: u64) -> Self {
        Self {
            may_run_ahead: false,
            durable: applied,
            handed_out: applied,
            applied,
        }
    }

    /// Records that a snapshot is durable, and is passed to the state machine.
    pub(crate) fn installing(&mut self, index: u64) {
        (self.durable, self.handed_out) = (index, index);
    }

    /// Records an entry that raft has returned as committed and durable. Returns whether it must still be handed out.
    pub(crate) fn returned(&mut self, index: u64) -> bool {
        self.durable = index;
        index > self.handed_out
    }

    /// Returns the next entry for the state machine if it is committed, and waits only for this member's disk. Call when
    /// raft has no Ready.
    #[seeded_bug(SeededBug::LeaderWaitsForOwnDisk, return None)]
    #[seeded_bug(SeededBug::AppliedBeforeCommit, raft.committed() => raft.log().last())]
    pub(crate) fn next_ahead<'a>(&self, raft: &'a RaftNode) -> Option<&'a Entry> {
        let index = self.handed_out + 1;
        if !self.may_run_ahead || index > raft.committed().min(self.durable + ENTRIES_MAX) {
            return None;
        }
        let entry = raft.log().get(index)?;
        (entry.is_normal() && raft.log().bytes(self.durable, index) <= raft.window_bytes()).then_some(entry)
    }

    pub(crate) fn set_applied(&mut self, index: u64) -> Result<(), InvariantViolation> {
        let (applied, handed_out) = (self.applied, self.handed_out);
        ensure!(
            (applied..=handed_out).contains(&index),
            "entry {index} was applied after entry {applied}, and {handed_out} was handed out last"
        );
        self.applied = index;
        Ok(())
    }

    /// Tells raft what is applied, as far as it may know. Returns that index if it has grown.
    pub(crate) fn report_applied(&self, raft: &mut RaftNode) -> Option<u64> {
        let index = self.applied.min(self.durable).min(raft.persisted());
        (index > raft.applied()).then(|| raft.on_applied(index))?;
        Some(index)
    }
}

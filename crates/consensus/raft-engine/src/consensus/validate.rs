//! Validates messages as far as this depends on the member's state. See `message` for the other checks.
//!
//! Each rejection here prevents a failed assertion, an unwrap or an out-of-bounds slice in the `raft` crate. A rejected
//! message is dropped. To raft that is a lost message, which it must tolerate anyway.

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::{RaftCore, UNAPPLIED_BYTES_MAX, reads};

/// Maximum number of pending ReadIndex rounds requested by other members.
const FORWARDED_READS_MAX: usize = 4096;

/// Maximum number of elections that a member can have missed: at a thousand per second it would take seven weeks.
const TERM_JUMP_MAX: u64 = 1 << 32;

/// Limit for Readies that wait for the disk. With small entries, they take more memory than the entries.
const IN_FLIGHT_MAX: usize = 16_384;

impl RaftCore {
    /// Checks whether raft may process `m`; otherwise returns the reason.
    pub(super) fn validate_message(&self, m: &Message) -> Result<(), &'static str> {
        use MessageType::*;
        if m.to != self.id {
            return Err("addressed to another member");
        }
        let raft = &self.raw.raft;
        // Terms never decrease, so a term close to the maximum would leave the whole cluster without further terms.
        if raft.term > 0 && m.term > raft.term.saturating_add(TERM_JUMP_MAX) {
            return Err("term too far ahead of the local term");
        }
        let last = raft.raft_log.last_index();
        match m.get_msg_type() {
            MsgAppend => {
                // A slow member must not use unbounded memory. The leader keeps probing with every heartbeat.
                if !m.entries.is_empty() && self.is_full() {
                    return Err("too many entries wait for the disk or the state machine");
                }
                Ok(())
            }
            _ if self.lacks_lost_tail(m) => Err("candidate lacks entries that this member has lost"),
            MsgAppendResponse if raft.state == StateRole::Leader && m.term == raft.term && m.index > last => {
                Err("acknowledges entries that do not exist")
            }
            // Winning an election with writes in flight would violate raft's assertion that a new leader's log is
            // durable. A correct vote arrives after the request was sent, and therefore after those writes.
            MsgRequestVoteResponse | MsgRequestPreVoteResponse | MsgTimeoutNow if !self.may_campaign() => {
                Err("election while writes or a snapshot are under way")
            }
            MsgReadIndex => {
                // Contexts are identified by their owner, so a member may only use its own.
                if m.entries.first().and_then(|entry| reads::owner(&entry.data)) != Some(m.from) {
                    return Err("read context of another member");
                }
                if raft.state != StateRole::Leader {
                    // Forwarding it could create a loop. The sender retries.
                    return Err("not leader");
                }
                if raft.pending_read_count() >= FORWARDED_READS_MAX {
                    return Err("too many pending reads");
                }
                Ok(())
            }
            MsgReadIndexResp if m.entries.first().and_then(|e| reads::owner(&e.data)) != Some(self.id) => {
                Err("response to another member's read")
            }
            MsgSnapshot => {
                let metadata = m.get_snapshot().get_metadata();
                let (index, term) = (metadata.index, metadata.term);
                if self.is_installing() {
                    return Err("another snapshot is being installed");
                }
                let committed = raft.raft_log.committed;
                if index == committed && self.log().term_of(index) != Some(term) {
                    return Err("snapshot contradicts a committed entry");
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Returns whether new entries must wait until the disk or the state machine has caught up. Counts only what drains
    /// without a leader, so a leader can still correct a log that is full of uncommitted entries.
    pub(super) fn is_full(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let unapplied = self.log().bytes(log.applied, log.committed.min(log.last_index()));
        unapplied > UNAPPLIED_BYTES_MAX
            || self.unpersisted_bytes > UNAPPLIED_BYTES_MAX
            || self.in_flight.len() > IN_FLIGHT_MAX
    }

    /// Returns whether, after winning an election now, the log would be durable and everything committed readable.
    pub(super) fn may_campaign(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let written = self.in_flight.iter().all(|write| !write.must_persist);
        written && log.persisted == log.last_index() && !self.is_installing() && self.lost_end().is_none()
    }

    /// Returns whether raft has accepted a snapshot that the state machine has not installed yet.
    pub(super) fn is_installing(&self) -> bool {
        self.pending_snapshot.is_some() || self.raw.raft.raft_log.applied + 1 < self.log().first()
    }
}

//! A member whose disk has lost synced entries at the end of its log.
//!
//! A leader may have counted those entries for a commit. So the member votes as if it still had them, and does not campaign,
//! until its log is as up to date again. It gets the entries from the leader like any follower that is behind.

use raft::eraftpb::{Message, MessageType};
use seeded_bugs::seeded_bug;

use crate::EngineBug;
use crate::consensus::raft_node::RaftNode;

/// Ticks between two messages about missing entries.
const REMINDER_TICKS: u64 = 100;

#[derive(Default)]
pub struct LostTail {
    /// Term and index of the last entry that the log had.
    last: Option<(u64, u64)>,
    /// Highest commit index beyond the log that a leader has sent since the last message.
    missing: Option<u64>,
}

impl LostTail {
    /// Sets the term and the index up to which the log has lost synced entries.
    #[seeded_bug(EngineBug::VoteWithLostTail, return)]
    pub fn set(&mut self, last: Option<(u64, u64)>) {
        self.last = last;
    }

    /// Returns the end that the log must reach before this member may campaign. The only voter has no other copy to wait for.
    pub fn end(&self, raft: &RaftNode) -> Option<(u64, u64)> {
        let is_only_voter = || raft.is_promotable() && raft.has_single_voter();
        self.last
            .filter(|last| *last > raft.last_entry() && !is_only_voter())
    }

    /// Returns whether a message requests a vote for a candidate that lacks the lost entries.
    pub fn rejects_candidate(&self, raft: &RaftNode, request: &Message) -> bool {
        matches!(
            request.get_msg_type(),
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
        ) && self
            .end(raft)
            .is_some_and(|last| (request.log_term, request.index) < last)
    }

    /// Removes the commit index from a heartbeat unless the entry there is the leader's.
    ///
    /// The leader relies on earlier acknowledgements. After a loss, the entry may be missing, or be one that the lost
    /// records had replaced. An entry of the leader's term proves the whole log before it. Appends bring all other commits.
    pub fn check_commit(&mut self, raft: &RaftNode, heartbeat: &mut Message) {
        if heartbeat.commit > raft.last_index() {
            self.missing = Some(std::mem::take(&mut heartbeat.commit));
        } else if heartbeat.commit > raft.committed() && !raft.has_entry(heartbeat.commit, heartbeat.term) {
            heartbeat.commit = 0;
        }
    }

    pub fn tick(&mut self, raft: &mut RaftNode) {
        let (end, is_due) = (self.end(raft), raft.now().is_multiple_of(REMINDER_TICKS));
        let last_index = raft.last_index();
        if is_due && let Some(commit) = self.missing.take().filter(|commit| *commit > last_index) {
            tracing::error!(
                commit,
                last_index,
                "leader's commit index is beyond the end of the local log; was the log truncated or replaced?"
            );
        }
        let Some((_, index)) = end else {
            self.last.take_if(|last| *last <= raft.last_entry());
            return;
        };
        // Raft forgets a silent leader only when it campaigns. Until then it ignores all candidates.
        if raft.is_election_due() {
            raft.forget_leader();
            raft.restart_election_timer();
        }
        if is_due && raft.leader() == 0 {
            tracing::error!(
                index,
                last_index,
                "waiting for a member that has the entries which this one has lost. If no member has them, start one with \
                 --force-new-cluster"
            );
        }
    }
}

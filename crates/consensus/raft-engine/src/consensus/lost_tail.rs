//! A member whose disk has lost synced entries at the end of its log.
//!
//! A leader may have counted those entries for a commit. So the member votes as if it still had them, and does not campaign,
//! until its log is as up to date again. It gets the entries from the leader like any follower that is behind.

use raft::INVALID_ID;
use raft::eraftpb::{Message, MessageType};

use super::RaftCore;
use crate::EngineBug;

/// Ticks between two messages about missing entries.
const REMINDER_TICKS: u64 = 100;

#[derive(Default)]
pub(super) struct LostTail {
    /// Term and index of the last entry that the log had.
    last: Option<(u64, u64)>,
    /// Highest commit index beyond the log that a leader has sent since the last message.
    missing: Option<u64>,
}

impl RaftCore {
    /// Reports that the log has lost synced entries up to this term and index.
    pub(crate) fn set_lost_tail(&mut self, last: (u64, u64)) {
        self.lost_tail.last = Some(last).filter(|_| !EngineBug::VoteWithLostTail.is_on());
    }

    /// Returns the end that the log must reach before this member may campaign. The only voter has no other copy to wait for.
    pub(super) fn lost_end(&self) -> Option<(u64, u64)> {
        let raft = &self.raw.raft;
        let is_only_voter = || raft.promotable() && raft.prs().is_singleton();
        let is_missing = |last: &(u64, u64)| *last > (raft.raft_log.last_term(), raft.raft_log.last_index());
        self.lost_tail
            .last
            .filter(|last| is_missing(last) && !is_only_voter())
    }

    /// Returns whether a message requests a vote for a candidate that lacks the lost entries.
    pub(super) fn lacks_lost_tail(&self, request: &Message) -> bool {
        matches!(
            request.get_msg_type(),
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
        ) && self
            .lost_end()
            .is_some_and(|last| (request.log_term, request.index) < last)
    }

    /// Removes the commit index from a heartbeat unless the entry there is the leader's.
    ///
    /// The leader relies on earlier acknowledgements. After a loss, the entry may be missing, or be one that the lost
    /// records had replaced. An entry of the leader's term proves the whole log before it. Appends bring all other commits.
    pub(super) fn check_heartbeat_commit(&mut self, heartbeat: &mut Message) {
        let log = &self.raw.raft.raft_log;
        if heartbeat.commit > log.last_index() {
            self.lost_tail.missing = Some(std::mem::take(&mut heartbeat.commit));
        } else if heartbeat.commit > log.committed && !log.match_term(heartbeat.commit, heartbeat.term) {
            heartbeat.commit = 0;
        }
    }

    pub(super) fn tick_lost_tail(&mut self) {
        let (end, is_due) = (self.lost_end(), self.now.is_multiple_of(REMINDER_TICKS));
        let raft = &mut self.raw.raft;
        let last_index = raft.raft_log.last_index();
        if is_due
            && let Some(commit) = self
                .lost_tail
                .missing
                .take()
                .filter(|commit| *commit > last_index)
        {
            tracing::error!(
                commit,
                last_index,
                "leader's commit index is beyond the end of the local log; was the log truncated or replaced?"
            );
        }
        let Some((_, index)) = end else {
            self.lost_tail
                .last
                .take_if(|last| *last <= (raft.raft_log.last_term(), last_index));
            return;
        };
        // Raft forgets a silent leader only when it campaigns. Until then it ignores all candidates.
        if raft.election_elapsed + 1 >= raft.randomized_election_timeout() {
            (raft.leader_id, raft.election_elapsed) = (INVALID_ID, 0);
        }
        if is_due && raft.leader_id == INVALID_ID {
            tracing::error!(
                index,
                last_index,
                "waiting for a member that has the entries which this one has lost. If no member has them, start one with \
                 --force-new-cluster"
            );
        }
    }
}

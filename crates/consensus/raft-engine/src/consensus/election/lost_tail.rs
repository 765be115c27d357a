//! A member whose disk has lost synced entries at the end of its log.
//!
//! A leader may have counted those entries for a commit. So the member votes as if it still had them, and does not campaign,
//! until its log is as up to date again. It gets the entries from the leader like any follower that is behind.
//!
//! If no voter has them any more, as with file copies of a running cluster, the best remaining log takes their place:
//!
//! 1. Each voter without a leader reports the end of its log in its requests for votes, as etcd does too. A member that may
//!    not campaign sends requests for pre-votes all the same.
//! 2. Once all voters have reported, the member enters the next term, and its rejections take the others there.
//! 3. Only reports from that term or a later one count. An earlier report may be old, or its sender may still receive the lost
//!    entries from their leader.

use std::collections::BTreeMap;

use raft::eraftpb::{Message, MessageType};
use seeded_bugs::seeded_bug;

use crate::consensus::raft_node::RaftNode;
use crate::{EngineBug, LogLossBug};

/// Ticks between two messages about missing entries.
const REMINDER_TICKS: u64 = 100;

#[derive(Default)]
pub struct LostTail {
    loss: Option<Loss>,
    /// Index up to which the operator has accepted a loss.
    accepted: u64,
    /// Highest commit index beyond the log that a leader has sent since the last message.
    missing: Option<u64>,
}

struct Loss {
    /// Term and index of the last entry that the log had.
    last: (u64, u64),
    /// Highest index that the log is known to have had.
    index: u64,
    /// Term of this member at its start. It has acknowledged the lost entries in no later one.
    term: u64,
    /// The latest report of each other member.
    reports: BTreeMap<u64, Report>,
    /// Whether the member has logged that no voter has the entries.
    is_final: bool,
}

struct Report {
    /// Term of the sender.
    term: u64,
    /// Term and index of its last entry.
    last: (u64, u64),
}

impl Loss {
    /// Returns the other voters that have not reported in `term` or later.
    fn silent_voters(&self, raft: &RaftNode, term: u64) -> Vec<u64> {
        let mut voters = raft.voters_except([raft.id(), 0]);
        voters.retain(|id| self.reports.get(id).is_none_or(|report| report.term < term));
        voters
    }

    /// Returns the end of the best log, if all voters have reported in `term` or later.
    #[seeded_bug(LogLossBug::AbsentVoterIgnored, silent.is_empty() => raft.is_quorum(|id| !silent.contains(&id)))]
    #[seeded_bug(LogLossBug::AnyLogWins, ends.max()? => ends.min()?)]
    fn best_log(&self, raft: &RaftNode, term: u64) -> Option<(u64, u64)> {
        let silent = self.silent_voters(raft, term);
        let ends = self.reports.values().map(|report| report.last);
        let best = ends.max()?;
        // The entries that wait for the state machine may add voters.
        (silent.is_empty() && raft.applied() == raft.committed()).then_some(best.max(raft.last_entry()))
    }

    /// Returns the end of the best log, if it is certain that no voter has all the lost entries.
    fn remainder(&self, raft: &RaftNode) -> Option<(u64, u64)> {
        self.best_log(raft, self.term + 1)
            .filter(|best| *best < self.last)
    }
}

impl LostTail {
    /// Sets the term and the index up to which the log has lost synced entries.
    #[seeded_bug(EngineBug::VoteWithLostTail, return)]
    pub fn set(&mut self, raft: &RaftNode, last: Option<(u64, u64)>) {
        self.loss = last.map(|last| Loss {
            last,
            index: last.1.max(raft.last_index()),
            term: raft.term(),
            reports: BTreeMap::new(),
            is_final: false,
        });
    }

    /// Gives the lost entries up if none is after `index`. So a setting that is left behind covers no later loss.
    #[seeded_bug(LogLossBug::LaterLossAccepted, loss.index <= index => loss.index > 0)]
    pub fn accept(&mut self, index: u64) {
        if std::mem::replace(&mut self.accepted, index) == index {
            return;
        }
        match self.loss.take_if(|loss| loss.index <= index) {
            Some(_) => tracing::warn!(
                index,
                "--unsafe-accept-log-loss: voting without the lost entries; acknowledged writes may be lost"
            ),
            None => tracing::warn!(
                index,
                "ignoring --unsafe-accept-log-loss, because the log has no loss that ends by this index; remove the flag"
            ),
        }
    }

    /// Returns the end that the log must reach before this member may campaign. The only voter has no other copy to wait for.
    pub fn end(&self, raft: &RaftNode) -> Option<(u64, u64)> {
        let loss = self.loss.as_ref()?;
        let end = loss.remainder(raft).unwrap_or(loss.last);
        let is_only_voter = raft.is_promotable() && raft.has_single_voter();
        (end > raft.last_entry() && !is_only_voter).then_some(end)
    }

    /// Notes the end of the sender's log, if the message requests a vote.
    pub fn read_report(&mut self, raft: &mut RaftNode, request: &Message) {
        let Some(loss) = &mut self.loss else { return };
        let term = match request.get_msg_type() {
            MessageType::MsgRequestVote => request.term,
            MessageType::MsgRequestPreVote => request.term.saturating_sub(1),
            _ => return,
        };
        if raft.peer(request.from).is_none() {
            return;
        }
        let last = (request.log_term, request.index);
        loss.reports.insert(request.from, Report { term, last });
        if raft.leader() != 0 || last >= loss.last {
            return;
        }
        if raft.term() == loss.term && loss.best_log(raft, 0).is_some_and(|best| best < loss.last) {
            raft.enter_next_term();
        }
        if term < raft.term() {
            raft.send_term(request.from);
        }
        if let Some((_, last_index)) = loss.remainder(raft)
            && !std::mem::replace(&mut loss.is_final, true)
        {
            tracing::error!(
                index = loss.index,
                last_index,
                "no voter has the entries which this one has lost; continuing from the best log, without later writes"
            );
        }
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
                "leader's commit index is beyond the end of the local log; was the log truncated or replaced? \
                 A leader that runs etcd doesn't resend entries, so in that case transfer leadership to another member"
            );
        }
        self.loss.take_if(|loss| loss.last <= raft.last_entry());
        let (Some(loss), Some(_)) = (&self.loss, end) else {
            return;
        };
        // Raft forgets a silent leader only when it campaigns. Until then it ignores all candidates.
        if raft.is_election_due() {
            raft.forget_leader();
            raft.restart_election_timer();
        }
        if raft.leader() != 0 {
            return;
        }
        if raft.now().is_multiple_of(raft.election_ticks()) {
            raft.send_last_entry();
        }
        if is_due {
            tracing::error!(
                index = loss.index,
                last_index,
                silent_voters = format!("{:x?}", loss.silent_voters(raft, 0)),
                flag = format!("--unsafe-accept-log-loss={}", loss.index),
                "waiting for a member that has the entries which this one has lost. Start all voters. If one is gone for \
                 good, restart this member with the flag, which gives up the acknowledged writes that only that voter has"
            );
        }
    }
}

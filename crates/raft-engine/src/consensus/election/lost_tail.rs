//! A member that lacks entries which may have been committed: its disk has lost the synced end of its log, or its data was
//! restored.
//!
//! A leader may have counted those entries for a commit. So the member votes as if it still had them, and does not campaign,
//! until its log is as up to date again. It gets the entries from the leader like any follower that is behind.
//!
//! The owner of the engine can give the entries up, by supplying an entry that records the loss:
//!
//! 1. The member attaches that entry to each vote for a candidate that lacks the lost ones, itself included.
//! 2. A candidate that wins with such a vote begins its term with it, in place of the empty entry. No log can therefore have
//!    an entry of that term without the record, and no write takes the place of a lost one before it.
//! 3. To lose as little as possible, the member still refuses a candidate while another voter shows a better log. Each voter
//!    without a leader shows the end of its log in its requests for votes, as etcd does too. A member that may not campaign
//!    sends requests for pre-votes all the same.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::seeded_bug;

use crate::consensus::raft_node::RaftNode;
use crate::encoding::message::CONTEXT_BYTES_MAX;
use crate::{ConfChange, EngineBug, LogLossBug};

/// Ticks between two messages about missing entries.
const REMINDER_TICKS: u64 = 100;
/// Election timeouts after which a voter that has not shown its log counts as gone. It does so at least every two.
const SILENT_TIMEOUTS: u64 = 4;
/// The end that a restored log lacks. It has only the initial members in term 1, because the first election begins term 2.
const AFTER_RESTORE: (u64, u64) = (2, 0);

#[derive(Default)]
pub(crate) struct LostTail {
    loss: Option<Loss>,
    /// The encoded configuration change that records the loss, once the entries are given up.
    record: Option<Bytes>,
    /// Such a change from a vote for this member, with the term of that vote.
    from_vote: Option<(u64, Bytes)>,
    /// Highest commit index beyond the log that a leader has sent since the last message.
    missing: Option<u64>,
}

struct Loss {
    /// Term and index of the last entry that the log had.
    last: (u64, u64),
    /// The latest report of each other voter. `None` after a restore, when all logs are equal.
    reports: Option<BTreeMap<u64, Report>>,
}

struct Report {
    /// Tick at which it arrived.
    at: u64,
    /// Term and index of the sender's last entry.
    last: (u64, u64),
}

impl Loss {
    /// Returns the end of the best log among the voters that are up, as soon as that is known.
    #[seeded_bug(LogLossBug::AnyLogWins, return Some((0, 0)))]
    fn best_log(&self, raft: &RaftNode) -> Option<(u64, u64)> {
        let Some(reports) = &self.reports else {
            return Some((0, 0));
        };
        let patience = SILENT_TIMEOUTS * raft.election_ticks();
        let mut best = (0, 0);
        for voter in raft.voters_except([raft.id(), 0]) {
            match reports.get(&voter) {
                Some(report) if raft.now() < report.at + patience => best = best.max(report.last),
                None if raft.now() < patience => return None,
                _ => {}
            }
        }
        Some(best)
    }
}

impl LostTail {
    /// Sets the term and the index up to which the log has lost synced entries, and whether the store was restored.
    #[seeded_bug(EngineBug::VoteWithLostTail, last.filter(..) => None)]
    pub(crate) fn set(&mut self, raft: &RaftNode, last: Option<(u64, u64)>, is_restored: bool) {
        let cut = last.filter(|last| *last > raft.last_entry()).map(|last| Loss {
            last,
            reports: Some(BTreeMap::new()),
        });
        let restore = is_restored.then_some(Loss {
            last: AFTER_RESTORE,
            reports: None,
        });
        self.loss = cut.or(restore);
    }

    /// Gives the lost entries up with this record of the loss, or takes that back with `None`.
    pub(crate) fn give_up(&mut self, record: Option<Bytes>) {
        self.record = record;
    }

    /// Returns the end that the log must reach before this member may campaign.
    pub(crate) fn end(&self, raft: &RaftNode) -> Option<(u64, u64)> {
        let loss = self.loss.as_ref()?;
        let best = self.record.as_ref().and_then(|_| loss.best_log(raft));
        let end = best.map_or(loss.last, |best| best.min(loss.last));
        (end > raft.last_entry()).then_some(end)
    }

    /// Notes the end of the sender's log if the message requests a vote, and the record of a loss if it grants one.
    pub(crate) fn read(&mut self, raft: &RaftNode, message: &Message) {
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote if raft.is_voter(message.from) => {
                if let Some(reports) = self.loss.as_mut().and_then(|loss| loss.reports.as_mut()) {
                    let (at, last) = (raft.now(), (message.log_term, message.index));
                    reports.insert(message.from, Report { at, last });
                }
            }
            MessageType::MsgRequestVoteResponse if !message.reject && message.term == raft.term() => {
                let change = ConfChange::decode(wal::Entry::CONF_CHANGE, message.context.clone());
                if !message.context.is_empty() && change.is_ok() {
                    self.from_vote = Some((message.term, message.context.clone()));
                }
            }
            _ => {}
        }
    }

    /// Returns whether a message requests a vote for a candidate that lacks the lost entries.
    pub(crate) fn rejects_candidate(&self, raft: &RaftNode, request: &Message) -> bool {
        matches!(
            request.get_msg_type(),
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
        ) && self
            .end(raft)
            .is_some_and(|last| (request.log_term, request.index) < last)
    }

    /// Passes a request for a vote to raft, and adds the record of the loss to the response if the candidate needs it.
    #[seeded_bug(LogLossBug::VoteWithoutRecord, return raft.step(request))]
    pub(crate) fn step_vote_request(&self, raft: &mut RaftNode, request: Message) {
        let record = self.record_for((request.log_term, request.index));
        let record = record.filter(|record| record.len() <= CONTEXT_BYTES_MAX);
        let earlier = raft.outbox().len();
        raft.step(request);
        for response in raft.outbox().iter_mut().skip(earlier) {
            if let (Some(record), MessageType::MsgRequestVoteResponse) = (record, response.get_msg_type()) {
                response.context = record.clone();
            }
        }
    }

    /// Begins the term of a new leader with the record of a loss, if it has won only because that was given up.
    #[seeded_bug(LogLossBug::LossNotRecorded, return)]
    pub(crate) fn elected(&mut self, raft: &mut RaftNode) {
        let from_vote = self.from_vote.take().filter(|(term, _)| *term == raft.term());
        let own = raft.entry_before_term().and_then(|last| self.record_for(last));
        if let Some(record) = own.cloned().or(from_vote.map(|(_, record)| record)) {
            raft.replace_empty_entry(record);
        }
    }

    /// Returns the record of the loss if a log with this end lacks the lost entries.
    fn record_for(&self, last: (u64, u64)) -> Option<&Bytes> {
        let is_lacking = self.loss.as_ref().is_some_and(|loss| last < loss.last);
        self.record.as_ref().filter(|_| is_lacking)
    }

    /// Removes the commit index from a heartbeat unless the entry there is the leader's.
    ///
    /// The leader relies on earlier acknowledgements. After a loss, the entry may be missing, or be one that the lost
    /// records had replaced. An entry of the leader's term proves the whole log before it. Appends bring all other commits.
    pub(crate) fn check_commit(&mut self, raft: &RaftNode, heartbeat: &mut Message) {
        if heartbeat.commit > raft.last_index() {
            self.missing = Some(std::mem::take(&mut heartbeat.commit));
        } else if heartbeat.commit > raft.committed() && !raft.has_entry(heartbeat.commit, heartbeat.term) {
            heartbeat.commit = 0;
        }
    }

    pub(crate) fn tick(&mut self, raft: &mut RaftNode) {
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
        if end.is_none() || self.loss.as_ref().is_none_or(|loss| loss.reports.is_none()) {
            return;
        }
        // Raft forgets a silent leader only when it campaigns. Until then it ignores all candidates.
        if raft.is_election_due() {
            raft.forget_leader();
            raft.restart_election_timer();
        }
        if raft.leader() == 0 && raft.now().is_multiple_of(raft.election_ticks()) {
            raft.send_last_entry();
        }
    }
}

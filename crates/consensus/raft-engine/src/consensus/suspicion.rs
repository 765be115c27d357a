//! Elects a successor as soon as the leader seems dead, without a random delay.
//!
//! A follower suspects its leader when the transport reports that its process is gone, or after one election timeout of
//! silence. It then forgets the leader and asks for pre-votes. Members that still follow the leader ignore the request,
//! so a wrong suspicion of a minority changes no term, and ends with the next heartbeat.
//!
//! All followers usually suspect at the same moment. To avoid a split vote, each of them grants its pre-vote only to a
//! better candidate: one with a longer log, or with an equal log and a lower ID. If that fails, raft's random timeouts
//! take over.

use std::cmp::Reverse;

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, StateRole};
use seeded_bugs::SeededBug;

use super::RaftCore;

/// Ticks for which worse candidates are ignored. The best one may be unable to reach a majority.
const ORDERED_TICKS: u64 = 5;

/// Ticks between two requests for pre-votes. Members that run etcd or an older version grant them only after a timeout.
const RETRY_TICKS: u64 = 3;

/// Election timeouts after which a suspicion ends.
const TIMEOUTS_MAX: u64 = 2;

/// Term and index of a candidate's last entry, and its ID. The greatest is the best.
type Rank = (u64, u64, Reverse<u64>);

pub(super) struct Suspicion {
    term: u64,
    since: u64,
    /// Pre-votes must be requested as soon as the log is durable.
    wants_pre_votes: bool,
    /// The best other candidate since the last retry.
    best: Option<Rank>,
}

impl RaftCore {
    /// Reports that the process of a member seems to be gone. If it is the leader, an election starts. Call
    /// [`poll`](Self::poll) afterwards. Has no effect without PreVote, where a wrong report would depose the leader.
    pub fn suspect(&mut self, id: u64) {
        let raft = &mut self.raw.raft;
        let follows_it = raft.state == StateRole::Follower && raft.leader_id == id && id != INVALID_ID;
        if !follows_it || !raft.promotable() || !self.options.pre_vote {
            return;
        }
        raft.leader_id = INVALID_ID;
        self.suspicion = Some(Suspicion {
            term: raft.term,
            since: self.now,
            wants_pre_votes: true,
            best: None,
        });
        self.update_role();
    }

    /// Call before raft's own tick.
    pub(super) fn tick_suspicion(&mut self) {
        let (raft, timeout) = (&self.raw.raft, self.options.election_ticks);
        if raft.election_elapsed + 1 >= timeout {
            self.suspect(raft.leader_id);
        }
        let now = self.now;
        self.suspicion
            .take_if(|suspicion| now - suspicion.since >= TIMEOUTS_MAX * timeout as u64);
        if let Some(suspicion) = &mut self.suspicion
            && (now - suspicion.since).is_multiple_of(RETRY_TICKS)
        {
            suspicion.wants_pre_votes = true;
            suspicion.best = None;
        }
    }

    /// Ends the suspicion if a leader is known or an election has begun.
    pub(super) fn end_suspicion(&mut self) {
        let raft = &self.raw.raft;
        self.suspicion
            .take_if(|suspicion| suspicion.term != raft.term || raft.leader_id != INVALID_ID);
    }

    pub(super) fn campaign_on_suspicion(&mut self) {
        if self.suspicion.is_some()
            && self.may_campaign()
            && self.raw.raft.promotable()
            && let Some(suspicion) = &mut self.suspicion
            && std::mem::take(&mut suspicion.wants_pre_votes)
        {
            if SeededBug::SuspicionWithoutPreVote.is_on() {
                return self.raw.raft.campaign(raft::CAMPAIGN_ELECTION);
            }
            // Can only fail for the reasons checked above.
            let _ = self.raw.campaign();
        }
    }

    /// Returns whether a message requests a pre-vote for a candidate that must give way to a better one.
    pub(super) fn ignores_candidate(&mut self, request: &Message) -> bool {
        let raft = &mut self.raw.raft;
        let Some(suspicion) = &mut self.suspicion else {
            return false;
        };
        if request.get_msg_type() != MessageType::MsgRequestPreVote
            || request.term != raft.term + 1
            || self.now - suspicion.since >= ORDERED_TICKS
        {
            return false;
        }
        let own = (
            raft.raft_log.last_term(),
            raft.raft_log.last_index(),
            Reverse(self.id),
        );
        let candidate = (request.log_term, request.index, Reverse(request.from));
        if candidate < suspicion.best.unwrap_or(own) {
            // It ignored the earlier request of this member if it still followed the leader then.
            suspicion.wants_pre_votes |= suspicion.best.is_none();
            return true;
        }
        suspicion.best = Some(candidate);
        suspicion.wants_pre_votes = false;
        if raft.state == StateRole::PreCandidate {
            let (term, elapsed) = (raft.term, raft.election_elapsed);
            raft.become_follower(term, INVALID_ID);
            raft.election_elapsed = elapsed;
        }
        false
    }
}

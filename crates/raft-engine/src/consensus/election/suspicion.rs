//! Elects a successor as soon as the leader seems dead, without a random delay.
//!
//! A follower suspects its leader when the transport reports that its process is gone, or after one election timeout of
//! silence. It then forgets the leader and asks for pre-votes. Members that still follow the leader ignore the request,
//! so a wrong suspicion of a minority changes no term, and ends with the next heartbeat.
//!
//! All followers usually suspect at the same moment. To avoid a split vote, each of them grants its pre-vote only to a
//! better candidate: one with a longer log, or with an equal log and a lower ID. If that fails, raft's random timeouts
//! take over.
//!
//! Random timeouts alone can cost a second election timeout. The price of avoiding them is that a leader that pauses for
//! slightly longer than the election timeout is always replaced, and one that a firewall rejects is replaced immediately.

use std::cmp::Reverse;

use raft::eraftpb::Message;
use support::seeded_bugs::seeded_bug;

use crate::consensus::raft_node::RaftNode;
use crate::{LearnerBug, Role};

/// Ticks for which worse candidates are ignored. The best one may be unable to reach a majority.
const ORDERED_TICKS: u64 = 5;

/// Ticks between two requests for pre-votes. Members that run etcd grant them only after a timeout.
/// A late response to an earlier request still counts, so this need not follow the round trip.
const RETRY_TICKS: u64 = 3;

/// Election timeouts after which a suspicion ends.
const TIMEOUTS_MAX: u64 = 2;

/// Term and index of a candidate's last entry, and its ID. The greatest is the best.
type Rank = ((u64, u64), Reverse<u64>);

pub(crate) struct Suspicion {
    /// Without PreVote, a wrong suspicion would depose the leader.
    has_pre_vote: bool,
    current: Option<Attempt>,
    /// Whether this member leaves the first chance to the other voters.
    pub(crate) defers: bool,
    /// Tick by which their timeouts have ended.
    deferred_until: u64,
}

/// An attempt to replace the leader of `term`.
struct Attempt {
    term: u64,
    since: u64,
    /// Pre-votes must be requested as soon as the log is durable.
    wants_pre_votes: bool,
    /// The best other candidate since the last retry.
    best: Option<Rank>,
}

impl Suspicion {
    pub(crate) fn new(has_pre_vote: bool) -> Self {
        let current = None;
        Self {
            has_pre_vote,
            current,
            defers: false,
            deferred_until: 0,
        }
    }

    /// Forgets the leader if it is member `id`. A voter also prepares an election.
    #[seeded_bug(LearnerBug::KeepsLeader, if !raft.is_promotable() { return })]
    pub(crate) fn suspect(&mut self, raft: &mut RaftNode, id: u64) {
        let follows_it = raft.role() == Role::Follower && raft.leader() == id && id != 0;
        if follows_it && !raft.is_promotable() {
            // Raft lets only voters time out, so a learner that is cut off would name its leader for ever.
            raft.forget_leader();
        } else if follows_it && self.defers {
            raft.forget_leader();
            self.deferred_until = raft.now() + TIMEOUTS_MAX * raft.election_ticks() + RETRY_TICKS;
        } else if follows_it && self.has_pre_vote {
            raft.forget_leader();
            self.current = Some(Attempt {
                term: raft.term(),
                since: raft.now(),
                wants_pre_votes: true,
                best: None,
            });
        }
    }

    /// Returns whether the end of the election timeout must not start an election yet.
    pub(crate) fn is_deferring(&self, raft: &RaftNode) -> bool {
        raft.now() < self.deferred_until
    }

    /// Call before raft's own tick.
    pub(crate) fn tick(&mut self, raft: &RaftNode) {
        let age = |attempt: &Attempt| raft.now() - attempt.since;
        self.current
            .take_if(|attempt| age(attempt) >= TIMEOUTS_MAX * raft.election_ticks());
        if let Some(attempt) = &mut self.current
            && age(attempt).is_multiple_of(RETRY_TICKS)
        {
            attempt.wants_pre_votes = true;
            attempt.best = None;
        }
    }

    /// Ends the suspicion if a leader is known or an election has begun.
    pub(crate) fn leader_changed(&mut self, raft: &RaftNode) {
        self.current
            .take_if(|attempt| attempt.term != raft.term() || raft.leader() != 0);
    }

    pub(crate) fn wants_pre_votes(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|attempt| attempt.wants_pre_votes)
    }

    /// Requests pre-votes. The log must be durable.
    pub(crate) fn campaign(&mut self, raft: &mut RaftNode) {
        if let Some(attempt) = self.current.as_mut().filter(|_| raft.is_promotable()) {
            attempt.wants_pre_votes = false;
            raft.request_pre_votes();
        }
    }

    /// Returns whether a request for a pre-vote is from a candidate that must give way to a better one.
    pub(crate) fn ignores_candidate(&mut self, raft: &mut RaftNode, request: &Message) -> bool {
        let Some(attempt) = &mut self.current else {
            return false;
        };
        if request.term != raft.term() + 1 || raft.now() - attempt.since >= ORDERED_TICKS {
            return false;
        }
        let candidate = ((request.log_term, request.index), Reverse(request.from));
        if candidate < attempt.best.unwrap_or((raft.last_entry(), Reverse(raft.id()))) {
            // The candidate ignored the earlier request of this member if it still followed the leader then.
            attempt.wants_pre_votes |= attempt.best.is_none();
            return true;
        }
        attempt.best = Some(candidate);
        attempt.wants_pre_votes = false;
        if raft.role() == Role::PreCandidate {
            raft.withdraw_candidacy();
        }
        false
    }
}

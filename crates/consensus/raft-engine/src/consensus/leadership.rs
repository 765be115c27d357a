//! Elections, leadership transfer, and stepping down.

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, StateRole};
use seeded_bugs::SeededBug;

use super::{RaftCore, role_of};
use crate::{LeaderChange, Role, TransferError};

/// A leadership transfer whose caller waits for the outcome.
pub(super) struct Transfer {
    to: u64,
    number: u64,
    until: u64,
}

impl RaftCore {
    /// Detects a change of role, term or leader, and updates everything that depends on it.
    pub(super) fn update_role(&mut self) {
        let raft = &self.raw.raft;
        let now = LeaderChange {
            term: raft.term,
            leader: raft.leader_id,
            role: role_of(raft.state),
        };
        let before = std::mem::replace(&mut self.last_leader_change, now);
        if now == before {
            // The `raft` crate draws a new timeout on every reset, from a generator that cannot be seeded. Restore
            // ours.
            self.raw
                .raft
                .set_randomized_election_timeout(self.election_timeout);
            return;
        }
        if (now.term, now.role) != (before.term, before.role) {
            self.draw_election_timeout();
            self.proposals.drop_term_bound();
            self.health.role_changed();
        } else {
            self.raw
                .raft
                .set_randomized_election_timeout(self.election_timeout);
        }
        if (now.term, now.leader) != (before.term, before.leader) {
            self.reads.leader_changed();
            self.end_suspicion();
            if SeededBug::RepeatedAtElection.is_on() {
                self.sent.lose_before(now.term);
            }
        }
        log_change(self.id, before, now);
        self.effects.role = Some(now);
        self.finish_transfer();
    }

    pub(super) fn draw_election_timeout(&mut self) {
        let ticks = self.options.election_ticks;
        self.election_timeout = ticks + self.random.below(ticks as u64) as usize;
        self.raw
            .raft
            .set_randomized_election_timeout(self.election_timeout);
    }

    /// Returns the term and the elapsed election ticks if `message` requests a vote. See
    /// [`Self::restore_election_elapsed`].
    pub(super) fn election_elapsed_before_vote(&self, message: &Message) -> Option<(u64, usize)> {
        let raft = &self.raw.raft;
        let requests_vote = message.get_msg_type() == MessageType::MsgRequestVote;
        (requests_vote && raft.state != StateRole::Leader).then_some((raft.term, raft.election_elapsed))
    }

    /// Keeps the election timer running when a vote is refused (Raft paper, §5.2). The `raft` crate resets it on every
    /// new term, so a candidate with a stale log could keep delaying the only electable member. Matters only without
    /// PreVote.
    pub(super) fn restore_election_elapsed(&mut self, before: Option<(u64, usize)>) {
        let raft = &mut self.raw.raft;
        if let Some((term, ticks)) = before
            && raft.term > term
            && raft.vote == INVALID_ID
        {
            raft.election_elapsed = ticks;
        }
    }

    /// Starts an election at once if this member is the only voter: no other member can be leader.
    pub(super) fn campaign_if_single_voter(&mut self) {
        let raft = &self.raw.raft;
        if self.options.advance_initial_election
            && raft.state == StateRole::Follower
            && raft.promotable()
            && raft.prs().is_singleton()
            && raft.raft_log.applied == raft.raft_log.committed
            && self.may_campaign()
        {
            // Can only fail for the reasons checked above.
            let _ = self.raw.campaign();
        }
    }

    pub(super) fn start_transfer(&mut self, to: u64, number: u64) {
        let raft = &self.raw.raft;
        let immediate = if !self.is_leader() {
            Some(Err(TransferError::NotLeader))
        } else if to == self.id {
            Some(Ok(()))
        } else if !raft.prs().conf().voters().contains(to) {
            Some(Err(TransferError::NotVoter))
        } else {
            None
        };
        if let Some(outcome) = immediate {
            self.effects.transfers.push((number, outcome));
            return;
        }
        if let Some(old) = self.transfer.take() {
            self.effects
                .transfers
                .push((old.number, Err(TransferError::Superseded)));
        }
        tracing::info!(
            from = format_args!("{:x}", self.id),
            to = format_args!("{to:x}"),
            "leadership transfer starting"
        );
        self.health.transfer_requested();
        self.raw.transfer_leader(to);
        // Raft itself aborts a transfer after the same time.
        let until = self.now + self.options.election_ticks as u64;
        self.transfer = Some(Transfer { to, number, until });
    }

    fn finish_transfer(&mut self) {
        let leader = self.last_leader_change.leader;
        let Some(transfer) = &self.transfer else { return };
        let outcome = if leader == transfer.to {
            Ok(())
        } else if leader != 0 && leader != self.id {
            Err(TransferError::Superseded)
        } else {
            return;
        };
        self.effects.transfers.push((transfer.number, outcome));
        self.transfer = None;
    }

    pub(super) fn tick_leadership(&mut self) {
        if let Some(transfer) = self.transfer.take_if(|transfer| transfer.until <= self.now) {
            self.raw.raft.abort_leader_transfer();
            self.effects
                .transfers
                .push((transfer.number, Err(TransferError::TimedOut)));
        }
        self.leave_joint();
    }

    /// Leaves a joint configuration. Raft 0.7 proposes this only when the joint entry is applied, and only if this
    /// member is leader then. A later leader must do it, or the cluster stays joint for ever.
    fn leave_joint(&mut self) {
        let raft = &self.raw.raft;
        if self.is_leader()
            && raft.prs().conf().to_conf_state().auto_leave
            && !raft.has_pending_conf()
            && raft.lead_transferee.is_none()
        {
            let mut entry = raft::eraftpb::Entry::default();
            entry.set_entry_type(raft::eraftpb::EntryType::EntryConfChangeV2);
            self.append_change(entry);
        }
    }

    /// Steps down if this member is no longer a voter. Raft 0.7 would let it remain leader, and then panic because its
    /// own progress is missing.
    pub(super) fn step_down_if_removed(&mut self) {
        if self.raw.raft.prs().conf().voters().contains(self.id) || self.raw.raft.state == StateRole::Follower
        {
            return;
        }
        if let Some((to, _)) = self.best_successor() {
            self.raw.raft.send_timeout_now(to);
        }
        tracing::info!(
            id = format_args!("{:x}", self.id),
            "no longer a voter; stepping down"
        );
        let term = self.raw.raft.term;
        self.raw.raft.become_follower(term, raft::INVALID_ID);
    }

    /// Returns the voter with the longest matching log, preferring active and fast ones, and whether it is active.
    pub(super) fn best_successor(&self) -> Option<(u64, bool)> {
        if !self.is_leader() {
            return None;
        }
        let voters = self.raw.raft.prs().conf().voters();
        let others = self
            .raw
            .raft
            .prs()
            .iter()
            .filter(|(id, _)| **id != self.id && voters.contains(**id));
        let best = others
            .max_by_key(|(id, peer)| (peer.recent_active, !self.health.is_slow(**id), peer.matched, **id))?;
        Some((*best.0, best.1.recent_active))
    }
}

fn log_change(id: u64, before: LeaderChange, now: LeaderChange) {
    let term = now.term;
    if (before.term, before.role) != (now.term, now.role) {
        let role = match now.role {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        };
        tracing::info!("{id:x} became {role} at term {term}");
    }
    match (before.leader, now.leader) {
        (old, new) if old == new => {}
        (0, new) => tracing::info!("raft.node: {id:x} elected leader {new:x} at term {term}"),
        (old, 0) => tracing::info!("raft.node: {id:x} lost leader {old:x} at term {term}"),
        (old, new) => {
            tracing::info!("raft.node: {id:x} changed leader from {old:x} to {new:x} at term {term}")
        }
    }
}

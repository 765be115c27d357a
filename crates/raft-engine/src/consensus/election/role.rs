//! Notices changes of role, term and leader, and draws the election timeouts.

use support::SplitMix64;

use crate::consensus::options::CoreOptions;
use crate::consensus::raft_node::RaftNode;
use crate::{LeaderChange, Role};

pub(crate) struct RoleTracker {
    /// Role, term and leader as last reported.
    last: LeaderChange,
    /// The `raft` crate draws a new timeout on every reset, from a generator that cannot be seeded. This one replaces it.
    random: SplitMix64,
    election_timeout: usize,
    /// Whether the only voter starts an election at once: no other member can be leader.
    campaigns_alone: bool,
}

impl RoleTracker {
    pub(crate) fn new(options: &CoreOptions, raft: &mut RaftNode) -> Self {
        let mut tracker = Self {
            last: current(raft),
            // Members that start at the same instant need different timeouts. The seed must not contain the ID too,
            // because the two could cancel out.
            random: SplitMix64(options.seed ^ options.id.rotate_left(32)),
            election_timeout: 0,
            campaigns_alone: options.advance_initial_election,
        };
        tracker.draw_election_timeout(raft);
        raft.set_election_timeout(tracker.election_timeout);
        tracker
    }

    /// Returns role, term and leader before and after a change. Call whenever raft may have reset its timers.
    pub(crate) fn update(&mut self, raft: &mut RaftNode) -> Option<(LeaderChange, LeaderChange)> {
        let now = current(raft);
        let before = std::mem::replace(&mut self.last, now);
        if (now.term, now.role) != (before.term, before.role) {
            self.draw_election_timeout(raft);
        }
        raft.set_election_timeout(self.election_timeout);
        (now != before).then(|| log_change(raft.id(), before, now))?;
        Some((before, now))
    }

    fn draw_election_timeout(&mut self, raft: &RaftNode) {
        self.election_timeout = (raft.election_ticks() + self.random.below(raft.election_ticks())) as usize;
    }

    pub(crate) fn wants_to_lead_alone(&self, raft: &RaftNode) -> bool {
        self.campaigns_alone && !raft.is_leader() && raft.has_single_voter()
    }

    /// Returns whether this member is the only voter, and has applied every change that could add another.
    pub(crate) fn can_lead_alone(&self, raft: &RaftNode) -> bool {
        self.wants_to_lead_alone(raft)
            && raft.role() == Role::Follower
            && raft.is_promotable()
            && raft.applied() == raft.committed()
    }
}

fn current(raft: &RaftNode) -> LeaderChange {
    LeaderChange {
        term: raft.term(),
        leader: raft.leader(),
        role: raft.role(),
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

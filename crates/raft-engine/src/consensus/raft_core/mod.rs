//! Passes each event to the parts that it concerns, and collects their effects.

mod driver;
mod messages;
#[cfg(test)]
pub(crate) mod test_cores;
mod validate;

use bytes::Bytes;
use raft::eraftpb::Message;
use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use super::election::lost_tail::LostTail;
use super::election::role::RoleTracker;
use super::election::suspicion::Suspicion;
use super::election::transfer::{self, Transfer};
use super::event::{AppliedChange, Effects, Event};
use super::health::monitor::HealthMonitor;
use super::log::apply_positions::ApplyPositions;
use super::log::memory::from_raft;
use super::log::retention::Retention;
use super::log::writes::Writes;
use super::options::{CoreOptions, RecoveredState};
use super::proposals::{Admission, Proposer};
use super::raft_node::RaftNode;
use super::reads::Reads;
use super::replication::acknowledgements::Acknowledgements;
use super::replication::commit_notices::CommitNotices;
use super::replication::grants::Grants;
use super::replication::learner_batches::LearnerBatches;
use super::replication::pacing::Pacing;
use super::replication::probes::Probes;
use super::replication::receipts::Receipts;
use super::replication::rejections::Rejections;
use super::replication::round_trips::RoundTrips;
use super::violation::InvariantViolation;
use crate::encoding::configuration;
use crate::{ConfChangeResult, Role};

/// The consensus state of one member.
pub struct RaftCore {
    pub(super) raft: RaftNode,
    pub(super) writes: Writes,
    pub(super) retention: Retention,
    positions: ApplyPositions,
    proposer: Proposer,
    reads: Reads,
    grants: Grants,
    learner_batches: LearnerBatches,
    commit_notices: CommitNotices,
    round_trips: RoundTrips,
    role: RoleTracker,
    suspicion: Suspicion,
    transfer: Transfer,
    lost_tail: LostTail,
    health: HealthMonitor,
    acknowledgements: Acknowledgements,
    rejections: Rejections,
    receipts: Receipts,
    probes: Probes,
    effects: Effects,
}

impl RaftCore {
    /// Creates the core from a recovered state. Fails if that state is inconsistent.
    pub fn new(options: CoreOptions, recovered: RecoveredState) -> Result<Self, InvariantViolation> {
        let recovered = recovered.checked()?;
        let retention = Retention::new(&options, &recovered);
        let mut raft = RaftNode::new(&options, recovered)?;
        Ok(Self {
            writes: Writes::new(&raft),
            retention,
            positions: ApplyPositions::new(raft.applied()),
            proposer: Proposer::new(&options),
            reads: Reads::new(&options),
            grants: Grants::default(),
            learner_batches: LearnerBatches::default(),
            commit_notices: CommitNotices::default(),
            round_trips: RoundTrips::default(),
            role: RoleTracker::new(&options, &mut raft),
            suspicion: Suspicion::new(options.pre_vote),
            transfer: Transfer::default(),
            lost_tail: LostTail::default(),
            health: HealthMonitor::default(),
            acknowledgements: Acknowledgements::default(),
            rejections: Rejections::default(),
            receipts: Receipts::default(),
            probes: Probes::default(),
            effects: Effects::default(),
            raft,
        })
    }

    /// Processes an event. Call [`poll`](Self::poll) afterwards, at the latest before waiting for more events.
    pub fn handle(&mut self, event: Event) -> Result<(), InvariantViolation> {
        let now = self.raft.now();
        match event {
            Event::Tick => self.tick(),
            Event::Propose(proposals) => self.proposer.queue.add(proposals, now),
            Event::ProposeAsLeader { term, proposals } => {
                if self.raft.is_leader() && self.raft.term() == term {
                    self.proposer.queue.add_term_bound(proposals, now);
                }
            }
            Event::ProposeChange(change) => self.proposer.queue.add_own_change(&change, now),
            Event::Message(message, files) => self.receive(message.0, files),
            Event::Persisted(number) => {
                self.writes.persisted(number, now);
                self.finish_writes();
            }
            Event::Applied { index, changes } => self.applied(index, changes)?,
            Event::Durable(index) => {
                if !self.writes.is_installing(&self.raft) {
                    self.retention.durable(&self.raft, index, &mut self.effects);
                }
            }
            Event::Read(number) => self.reads.queue.add(number, now),
            Event::Transfer { to, number } => {
                if self.transfer.start(&mut self.raft, to, number, &mut self.effects) {
                    self.health.transfer_requested();
                }
            }
            Event::Campaign => {
                if self.may_campaign() && self.raft.is_promotable() {
                    self.raft.campaign();
                }
            }
            Event::Unreachable(id) => {
                self.receipts.rewind(&mut self.raft, id);
                self.probes.lost(id);
                self.raft.report_unreachable(id);
                self.retention.catch_up.unreachable(id);
            }
            Event::SnapshotSent { to, ok } => self.retention.catch_up.snapshot_sent(&mut self.raft, to, ok),
            Event::SnapshotMade { token, applied } => {
                self.retention
                    .checkpoint_made(&mut self.raft, token, applied, &mut self.effects);
            }
            Event::SnapshotNotMade => self.retention.checkpoint_failed(&self.raft),
            Event::DiskStalled(stalled) => self.health.is_disk_stalled = stalled,
        }
        self.update_role();
        if cfg!(debug_assertions) {
            self.check_positions()?;
        }
        Ok(())
    }

    /// Reports that the process of a member seems to be gone. If it is the leader, an election starts. Call
    /// [`poll`](Self::poll) afterwards. Has no effect without PreVote, where a wrong report would depose the leader.
    pub fn suspect(&mut self, id: u64) {
        self.health.reported_down(&self.raft, id);
        self.suspicion.suspect(&mut self.raft, id);
        self.update_role();
    }

    /// Returns the next effects. Call until it returns `None`, and execute the effects in order.
    pub fn poll(&mut self) -> Option<Effects> {
        self.poll_without_abandoned(&|_| false)
    }

    /// Like [`poll`](Self::poll), but drops queued proposals for which `is_abandoned` returns true: their callers have
    /// given up. It is called only for proposals that have waited since an earlier tick.
    pub fn poll_without_abandoned(&mut self, is_abandoned: &dyn Fn(&Bytes) -> bool) -> Option<Effects> {
        // A Ready has no effects if its entries were handed out before. It can still make room for more.
        while self.advance(is_abandoned) && self.effects.is_empty() {}
        debug_assert_eq!(self.check_positions().map_err(|violation| violation.0), Ok(()));
        (!self.effects.is_empty()).then(|| std::mem::take(&mut self.effects))
    }

    /// Adds the next effects. Returns whether raft had a Ready.
    fn advance(&mut self, is_abandoned: &dyn Fn(&Bytes) -> bool) -> bool {
        if self.role.can_lead_alone(&self.raft) && self.may_campaign() {
            self.raft.campaign();
        }
        if self.suspicion.wants_pre_votes() && self.may_campaign() {
            self.suspicion.campaign(&mut self.raft);
        }
        self.proposer.repeat_lost();
        self.health.continue_handover(&mut self.raft);
        self.flush_proposals(is_abandoned);
        self.grants.advance(&mut self.raft, &self.round_trips);
        self.reads
            .advance(&mut self.raft, &self.grants, &self.round_trips);
        self.update_role();
        self.commit_notices.advance(&mut self.raft, self.round_trips.now);
        self.learner_batches.advance(&mut self.raft, self.round_trips.now);
        let had_ready = self.process_ready();
        self.advance_applied();
        self.apply_ahead();
        self.retention
            .request_checkpoint(&mut self.raft, &mut self.effects);
        self.effects.reads.append(&mut self.reads.queue.take_completed());
        (self.effects.proposed, self.effects.failed) = self.proposer.queue.take_released();
        had_ready
    }

    fn tick(&mut self) {
        self.raft.advance_clock();
        if self.raft.is_leader_overdue() {
            let leader = self.raft.leader();
            self.suspicion.suspect(&mut self.raft, leader);
            self.update_role();
        }
        self.suspicion.tick(&self.raft);
        self.lost_tail.tick(&mut self.raft);
        // An election during a write or a snapshot installation would violate assertions in raft, so it is delayed. For
        // the same reason, a member whose disk stalls does not start elections.
        if self.raft.is_leader()
            || !self.raft.is_election_due()
            || (self.may_campaign() && !self.suspicion.is_deferring(&self.raft))
        {
            self.raft.tick();
        }
        self.proposer.tick(&self.raft);
        let (handed_out, applied) = (self.positions.handed_out, self.positions.applied);
        self.health.apply_lag.tick(self.raft.now(), handed_out, applied);
        self.reads.queue.tick(self.raft.now());
        self.round_trips.tick(&self.raft);
        self.update_role();
        self.transfer.tick(&mut self.raft, &mut self.effects);
        Proposer::leave_joint(&mut self.raft);
        if self.suspicion.defers {
            self.health.forget_stopped_predecessor(&self.raft);
        }
        let write_ticks = match self.serves_ahead_of_log() {
            true => 0,
            false => self.writes.oldest_age(self.raft.now()),
        };
        self.health
            .tick(&self.raft, write_ticks, self.retention.awaits_checkpoint());
        self.retention.tick(&mut self.raft, &mut self.effects);
    }

    /// Returns whether this member gets and applies new entries, however long its log takes.
    fn serves_ahead_of_log(&self) -> bool {
        let (raft, positions) = (&self.raft, &self.positions);
        positions.may_run_ahead
            && (raft.is_leader() || self.receipts.is_streaming)
            && (positions.handed_out >= raft.committed() || positions.next_ahead(raft).is_some())
            && !self.retention.awaits_checkpoint()
            && !self.writes.is_installing(raft)
            && !self.writes.is_full(raft)
    }

    /// Returns whether, after winning an election now, the log would be durable and everything committed readable.
    fn may_campaign(&self) -> bool {
        self.writes.are_durable(&self.raft)
            && !self.writes.is_installing(&self.raft)
            && self.lost_tail.end(&self.raft).is_none()
    }

    /// Detects a change of role, term or leader, and updates everything that depends on it.
    #[seeded_bug(SeededBug::RepeatedAtElection, self.reads.leader_changed() => {
        _;
        self.proposer.committed(&Entry { kind: 0, index: 0, term: now.term, data: Bytes::new() })
    })]
    fn update_role(&mut self) {
        let Some((before, now)) = self.role.update(&mut self.raft) else {
            return;
        };
        if (now.term, now.role) != (before.term, before.role) {
            if now.role == Role::Leader {
                self.lost_tail.elected(&mut self.raft);
            }
            self.proposer.queue.drop_term_bound();
            self.health.role_changed();
            self.grants.role_changed();
            self.receipts = Receipts::default();
            self.probes = Probes::default();
            self.learner_batches.role_changed();
            self.commit_notices.role_changed();
        }
        if (now.term, now.leader) != (before.term, before.leader) {
            self.reads.leader_changed();
            self.round_trips.leader_changed();
            self.suspicion.leader_changed(&self.raft);
        }
        self.effects.role = Some(now);
        self.transfer.leader_changed(&self.raft, &mut self.effects);
    }

    fn flush_proposals(&mut self, is_abandoned: &dyn Fn(&Bytes) -> bool) {
        if self.proposer.queue.is_empty() && !self.proposer.queue.has_change() {
            return;
        }
        let (raft, health) = (&mut self.raft, &self.health);
        let admission = Admission {
            may_append: raft.is_leader()
                && !health.holds_proposals(raft)
                && !self.writes.is_full(raft)
                && !self.writes.blocks_single_voter(raft),
            can_respond: !health.cannot_respond(raft),
        };
        self.proposer
            .flush(raft, admission, is_abandoned, &mut self.effects);
        self.proposer
            .flush_change(raft, admission, |raft| health.best_successor(raft));
    }

    /// Turns raft's Ready into effects. Returns whether there was one.
    fn process_ready(&mut self) -> bool {
        if let Some(number) = self.writes.hanging() {
            let messages = self.raft.bypass_ready();
            self.send(number, messages);
        }
        let Some(mut ready) = self.raft.take_ready() else {
            return false;
        };
        if let Some(write) = self.writes.begin(&mut ready, self.raft.now()) {
            self.effects.write = Some(write);
        }
        for entry in ready.committed {
            if self.positions.returned(entry.index) {
                self.hand_out(from_raft(entry));
            }
        }
        self.send(ready.number, ready.messages);
        self.finish_writes();
        self.update_role();
        true
    }

    /// Sends the messages of Ready `number`, at once or when its write is durable.
    fn send(&mut self, number: u64, mut messages: Vec<Message>) {
        messages.retain(|message| !self.grants.is_redundant(&self.raft, message));
        for message in &mut messages {
            self.proposer.stamp(message);
            self.probes.sent(&self.raft, message);
            Receipts::stamp(&self.raft, &self.writes, message);
            self.health.add_report(&self.raft, &self.writes, message);
            Pacing::stamp(&self.raft, message);
            self.commit_notices.stamp(message);
            self.round_trips
                .stamp(&self.raft, self.reads.confirmations.round(), message);
        }
        self.writes.send(&self.raft, number, messages, &mut self.effects);
    }

    fn finish_writes(&mut self) {
        if let Some(install) = self.writes.finish(&mut self.raft, &mut self.effects) {
            self.retention.installing(&install.applied);
            self.positions.installing(install.applied.index);
            self.effects.install = Some(install);
        }
    }

    /// Passes a committed entry to the state machine.
    fn hand_out(&mut self, entry: Entry) {
        self.positions.handed_out = entry.index;
        self.retention.committed(&entry);
        self.proposer.committed(&entry);
        self.effects.committed.push(entry);
    }

    /// Hands out the committed entries that wait only for this member's disk.
    fn apply_ahead(&mut self) {
        // A follower with an ordinary disk would gain little for the work of holding writes. A checkpoint needs a store that
        // has all writes.
        while let Some(entry) = self.positions.next_ahead(&self.raft)
            && (self.raft.is_leader() || self.health.has_slow_log())
            && !self.retention.awaits_checkpoint()
            && !self.writes.is_installing(&self.raft)
        {
            self.hand_out(entry.clone());
        }
    }

    /// Tells raft what is applied, as far as it may know, and compacts the log.
    fn advance_applied(&mut self) {
        if let Some(index) = self.positions.report_applied(&mut self.raft) {
            self.retention.compact(&mut self.raft, index);
        }
    }

    fn applied(&mut self, index: u64, changes: Vec<AppliedChange>) -> Result<(), InvariantViolation> {
        // Raft adopts a snapshot's configuration as soon as it accepts the snapshot. Earlier changes that the state
        // machine was still applying are already part of it.
        let first = self.raft.first_index();
        for change in changes.into_iter().filter(|change| change.index >= first) {
            apply_change(&mut self.raft, &change)?;
            self.retention
                .configuration_changed(change.index, change.configuration);
        }
        self.positions.set_applied(index)?;
        self.advance_applied();
        self.health.apply_lag.applied(index, self.raft.now());
        if self.raft.role() != Role::Follower && !self.raft.is_voter(self.raft.id()) {
            let successor = self.health.best_successor(&self.raft);
            transfer::resign(&mut self.raft, successor.map(|(to, _)| to));
        }
        self.retention
            .drop_expired_checkpoint(&mut self.raft, &mut self.effects);
        Ok(())
    }
}

/// Passes a change that the state machine has accepted to raft, and checks that both arrive at the same configuration.
fn apply_change(raft: &mut RaftNode, applied: &AppliedChange) -> Result<(), InvariantViolation> {
    let (index, configuration) = (applied.index, &applied.configuration);
    if applied.result == ConfChangeResult::Accepted
        && let Some(change) = applied.change.to_raft()
    {
        let state = raft.apply_change(&change).map_err(|error| {
            InvariantViolation(format!(
                "raft rejected the configuration change at {index}: {error}"
            ))
        })?;
        super::violation::ensure!(
            configuration::from_raft(&state) == *configuration,
            "configuration at {index} is {configuration:?} for the state machine and {state:?} for raft"
        );
        let [voters, learners] =
            [&configuration.voters, &configuration.learners].map(|list| super::logger::ids(list.clone()));
        tracing::info!(index, voters, learners, "switched to configuration");
    }
    Ok(())
}

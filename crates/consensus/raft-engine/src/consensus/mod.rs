//! The consensus core: takes events and returns effects.
//!
//! It has no clock, thread, file or socket: time is [`Event::Tick`], durability is [`Event::Persisted`], and the same
//! code runs under the engine's threads and in a simulation. It is deterministic: the only source of randomness is the
//! seed in [`CoreOptions`].
//!
//! It works around these properties of the `raft` crate's `RawNode`:
//! - Raft drops proposals that it cannot take, so they are queued here (`proposals`). Read contexts are never reused
//!   (`reads`).
//! - Proposals are lost with a connection or a leader, so they are sent again (`forwarding`) or repeated (`sent`).
//! - Elections wait for a random timeout, so they are started here, in a fixed order (`suspicion`).
//! - Commits do not wait for the state machines, so proposals do (`apply_lag`).
//! - Committed entries wait for the own disk, so they are handed out here (`ahead`).
//! - A late rejection sets a follower back, so it is ignored (`rejections`).
//! - Some messages would make raft panic, so they are dropped (`validate`).
//! - A log that has lost its end would vote for candidates without committed entries, so it does not (`lost_tail`).
//! - Several writes are in flight at once. Messages that do not depend on them are sent early (`ready`).
//! - The log is kept as long as followers need it, and no longer (`retention`, `catch_up`).
//! - A leader that removes itself transfers leadership (`leadership`), and so does a slow one (`health`).

mod acknowledgements;
mod ahead;
mod apply_lag;
mod backlog;
mod catch_up;
mod conf_history;
mod event;
mod forwarding;
mod handover;
mod health;
mod invariants;
mod lagging;
mod leadership;
mod log;
mod lost_tail;
mod proposals;
mod reads;
mod ready;
mod rejections;
mod reports;
mod retention;
mod sent;
mod sent_changes;
mod speed;
mod start;
mod suspicion;
mod validate;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use raft::{RawNode, SnapshotStatus, StateRole};
use support::SplitMix64;

pub use event::{AppliedChange, Effects, Event, HardState, ProposalStats, SnapshotInstall, Write};
pub(crate) use speed::Activity;
pub use start::{CoreOptions, RecoveredState, bootstrap_entries};

use crate::{
    ConfChangeResult, EngineBug, LeaderChange, PeerMessage, Replication, Role, Status, UnknownOutcome,
    configuration,
};
use conf_history::TermAndConfHistory;
use log::InMemoryLog;
use proposals::Proposals;
use reads::ReadIndexQueue;
use ready::InFlightReady;

/// Maximum size in bytes of the entries in one append message. A larger entry is sent alone.
pub(crate) const MESSAGE_BYTES_MAX: u64 = 1 << 20;

/// Maximum number of append messages in flight to one follower. Same as etcd.
const INFLIGHT_MAX: usize = 512;

/// Maximum size in bytes of a leader's uncommitted entries. Further proposals wait.
const UNCOMMITTED_BYTES_MAX: u64 = 64 << 20;

/// Maximum size in bytes of the committed entries in one Ready.
const COMMITTED_BYTES_MAX: u64 = 8 << 20;

/// Limit in bytes for entries that are committed but not applied, and for entries that are not durable. Above it no new
/// entries are accepted.
pub(crate) const UNAPPLIED_BYTES_MAX: u64 = 128 << 20;

/// A violated invariant. The member must stop, because its state is no longer reliable.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvariantViolation(pub String);

/// The consensus state of one member.
pub struct RaftCore {
    id: u64,
    options: CoreOptions,
    /// The `raft` crate's state.
    raw: RawNode<InMemoryLog>,
    /// Ticks since the start.
    now: u64,
    /// Draws election timeouts.
    random: SplitMix64,
    /// Current randomized election timeout in ticks.
    election_timeout: usize,
    /// Role, term and leader as last returned in the effects.
    last_leader_change: LeaderChange,
    proposals: Proposals,
    sent: sent::SentProposals,
    sent_changes: sent_changes::SentChanges,
    forwarding: forwarding::Forwarding,
    positions: ahead::ApplyPositions,
    /// For each follower, the term and its matched index when a rejection was last ignored.
    ignored_rejections: BTreeMap<u64, (u64, u64)>,
    reads: ReadIndexQueue,
    suspicion: Option<suspicion::Suspicion>,
    apply_lag: apply_lag::ApplyLag,
    health: health::HealthState,
    transfer: Option<leadership::Transfer>,
    disk_stalled: bool,
    /// Readies that were not reported to raft as durable, oldest first.
    in_flight: VecDeque<InFlightReady>,
    /// Messages that must not be sent before the write with this number is durable.
    messages_awaiting_persist: VecDeque<(u64, Vec<PeerMessage>)>,
    /// Highest number of a write known to be durable.
    persisted_number: u64,
    /// Tick at which a write was last reported as durable.
    persisted_tick: u64,
    /// Size of the entries in `in_flight`.
    unpersisted_bytes: u64,
    /// Last index passed to the log writer.
    last_written_index: u64,
    /// Term and vote known to be durable.
    durable_vote: (u64, u64),
    history: TermAndConfHistory,
    /// Index of the last snapshot marker in the log.
    snapshot_marker_index: u64,
    /// Index and directory ID of the snapshot that raft has accepted but not yet returned in a Ready.
    pending_snapshot: Option<(u64, u64)>,
    catch_up: catch_up::CatchUp,
    /// Tick before which no checkpoint is requested, because the last attempt failed.
    snapshot_retry_tick: u64,
    lost_tail: lost_tail::LostTail,
    last_acknowledgement: Option<acknowledgements::Acknowledgement>,
    effects: Effects,
}

impl RaftCore {
    /// Processes an event. Call [`poll`](Self::poll) afterwards, at the latest before waiting for more events.
    pub fn handle(&mut self, event: Event) -> Result<(), InvariantViolation> {
        match event {
            Event::Tick => self.tick(),
            Event::Propose(proposals) => self.proposals.add(proposals, self.now),
            Event::ProposeAsLeader { term, proposals } => {
                if self.is_leader() && self.raw.raft.term == term {
                    self.proposals.add_term_bound(proposals, self.now);
                }
            }
            Event::ProposeChange(change) => self.propose_change(change),
            Event::Message(message, files) => self.message(message.0, files),
            Event::Persisted(number) => self.persisted(number),
            Event::Applied { index, changes } => self.applied(index, changes)?,
            Event::Durable(index) => self.durable(index),
            Event::Read(number) => self.reads.add(number, self.now),
            Event::Transfer { to, number } => self.start_transfer(to, number),
            Event::Campaign => {
                if self.may_campaign() && self.raw.raft.promotable() {
                    // Can only fail for the reasons checked above.
                    let _ = self.raw.campaign();
                }
            }
            Event::Unreachable(id) => {
                self.raw.report_unreachable(id);
                self.catch_up.unreachable(id);
            }
            Event::SnapshotSent { to, ok } => {
                let status = if ok {
                    SnapshotStatus::Finish
                } else {
                    SnapshotStatus::Failure
                };
                self.note_snapshots();
                self.raw.report_snapshot(to, status);
                if ok {
                    self.append_empty();
                }
            }
            Event::SnapshotMade { token, applied } => self.snapshot_made(token, applied),
            Event::SnapshotNotMade => {
                self.catch_up.checkpoint_from = None;
                self.snapshot_retry_tick = self.now + self.options.election_ticks as u64;
            }
            Event::DiskStalled(stalled) => self.disk_stalled = stalled,
        }
        self.update_role();
        if cfg!(debug_assertions) {
            self.check_positions()?;
        }
        Ok(())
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
        self.campaign_if_single_voter();
        self.campaign_on_suspicion();
        if !self.sent.lost.is_empty() {
            tracing::info!(
                count = self.sent.lost.len(),
                "repeating proposals that were lost with their leader"
            );
            self.proposals.repeat(std::mem::take(&mut self.sent.lost));
        }
        self.continue_handover();
        self.flush_proposals(is_abandoned);
        self.flush_reads();
        self.update_role();
        self.bypass_ready();
        let has_ready = self.raw.has_ready();
        if has_ready {
            self.take_ready();
            self.update_role();
        }
        self.advance_applied();
        self.apply_ahead();
        self.request_checkpoint();
        self.effects.reads.append(&mut self.reads.take_completed());
        self.effects.proposed = std::mem::take(&mut self.proposals.accepted);
        self.effects.failed = std::mem::take(&mut self.proposals.failed);
        has_ready
    }

    /// Returns the own proposals that may or may not be committed, and will not be repeated. Call after a poll.
    pub fn take_unknown_outcomes(&mut self) -> Vec<(Bytes, UnknownOutcome)> {
        std::mem::take(&mut self.sent.unknown)
    }

    /// Returns the IDs of the own configuration changes that the last tick has given up.
    pub fn take_unknown_changes(&mut self) -> Vec<(u64, UnknownOutcome)> {
        std::mem::take(&mut self.sent_changes.unknown)
    }

    fn log(&self) -> &InMemoryLog {
        self.raw.store()
    }

    fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    fn tick(&mut self) {
        self.now += 1;
        self.tick_suspicion();
        self.tick_lost_tail();
        let raft = &self.raw.raft;
        let due = !self.is_leader() && raft.election_elapsed + 1 >= raft.randomized_election_timeout();
        // An election during a write or a snapshot installation would violate assertions in raft, so it is delayed. For
        // the same reason, a member whose disk stalls does not start elections.
        if !due || self.may_campaign() {
            self.raw.tick();
        }
        self.proposals.tick(self.now);
        self.tick_sent();
        self.tick_apply_lag();
        self.reads.tick(self.now);
        self.update_role();
        self.tick_leadership();
        self.tick_health();
        if !self.log().backlog().is_empty() {
            self.compact(self.raw.raft.raft_log.applied);
            self.probe_followers_in_backlog();
        }
        self.drop_expired_snapshot();
    }

    fn tick_sent(&mut self) {
        if let Some(last) = self.now.checked_sub(self.options.request_ticks) {
            self.sent.expire(last);
        }
        if let Some(term) = self.log().term_of(self.raw.raft.raft_log.applied) {
            let grace = self.options.election_ticks as u64 / 2;
            self.sent.give_up_unbound(term, self.now, grace);
            // A leader that hands over before its removal passes the change on only after a pause.
            let pause = (proposals::NEW_LEADER_TICKS + 1) * u64::from(!EngineBug::ChangeGivenUpEarly.is_on());
            self.sent_changes
                .tick(term, self.now, grace + pause, self.options.request_ticks);
        }
    }

    fn message(&mut self, mut message: Message, files: Option<u64>) {
        let rejected = self.validate_message(&message).err();
        if let Some(reason) = rejected {
            tracing::debug!(from = message.from, kind = ?message.get_msg_type(), reason, "dropping raft message");
            self.effects.rejected_snapshot_files.extend(files);
            return;
        }
        self.catch_up.heard_from(message.from, self.now);
        if message.get_msg_type() == MessageType::MsgHeartbeat {
            self.check_heartbeat_commit(&mut message);
        }
        match (message.get_msg_type(), files) {
            (MessageType::MsgSnapshot, Some(files)) => {
                let metadata = message.get_snapshot().get_metadata();
                let (index, term) = (metadata.index, metadata.term);
                // The leader created the snapshot before this message, so it lacks the proposals received later.
                let received = self.read_stamp(&message).filter(|_| term == message.term);
                self.step(message);
                let accepted = self
                    .raw
                    .snap()
                    .is_some_and(|snapshot| snapshot.get_metadata().index == index);
                if accepted {
                    self.pending_snapshot = Some((index, files));
                    self.sent.hidden_by_snapshot((term, received.unwrap_or(u64::MAX)));
                    self.sent_changes
                        .hidden_by_snapshot(self.now + self.options.election_ticks as u64 / 2);
                } else {
                    self.effects.rejected_snapshot_files.push(files);
                }
            }
            // A snapshot message without files cannot be installed.
            (MessageType::MsgSnapshot, None) => {}
            (MessageType::MsgPropose, files) => {
                self.effects.rejected_snapshot_files.extend(files);
                self.handle_forwarded_proposal(message);
            }
            (MessageType::MsgAppend, None) => {
                self.read_stamp(&message);
                self.step_append(message);
            }
            (MessageType::MsgHeartbeat, None) => {
                let (term, received) = (message.term, self.read_stamp(&message));
                self.read_leader_report(&message);
                self.step(message);
                self.resend_after(term, received.unwrap_or(0));
            }
            (MessageType::MsgHeartbeatResponse, None) => {
                self.apply_lag.read_report(&message, self.now);
                self.step_heartbeat_response(message);
            }
            (MessageType::MsgAppendResponse, None) if self.is_late_rejection(&message) => {}
            (MessageType::MsgTimeoutNow, None) => self.step_timeout_now(message),
            (_, None) if self.ignores_candidate(&message) => {}
            (_, files) => {
                self.effects.rejected_snapshot_files.extend(files);
                self.step(message);
            }
        }
    }

    fn step(&mut self, message: Message) {
        let election_elapsed = self.election_elapsed_before_vote(&message);
        // On an error (unknown peer, dropped proposal) the message had no effect.
        if let Err(error) = self.raw.step(message) {
            tracing::debug!(%error, "raft rejected message");
        }
        self.restore_election_elapsed(election_elapsed);
    }

    /// Appends an empty entry after a member has received a snapshot. An etcd 3.7 rejects all requests after installing
    /// one until it applies an entry, which could take hours in an idle cluster.
    fn append_empty(&mut self) {
        let raft = &mut self.raw.raft;
        if raft.state == StateRole::Leader
            && raft.lead_transferee.is_none()
            && raft.append_entry(&mut [raft::eraftpb::Entry::default()])
        {
            raft.bcast_append();
        }
    }

    fn flush_reads(&mut self) {
        // Before its first commit, a leader silently drops reads, also those of followers.
        let raft = &self.raw.raft;
        let asks_early = !self.is_leader() && EngineBug::ReadBeforeFirstCommit.is_on();
        let can_read = raft.leader_id != 0 && (raft.commit_to_current_term() || asks_early);
        if can_read && let Some(context) = self.reads.next_round(self.now) {
            self.raw.read_index(context);
        }
    }

    fn applied(&mut self, index: u64, changes: Vec<AppliedChange>) -> Result<(), InvariantViolation> {
        // Raft adopts a snapshot's configuration as soon as it accepts the snapshot. Earlier changes that the state
        // machine was still applying are already part of it.
        let contained = self.raw.raft.raft_log.first_index() - 1;
        for AppliedChange {
            index,
            change,
            result,
            configuration,
        } in changes.into_iter().filter(|change| change.index > contained)
        {
            if result == ConfChangeResult::Accepted
                && let Some(raft_change) = change.to_raft()
            {
                let state = self.raw.apply_conf_change(&raft_change).map_err(|error| {
                    InvariantViolation(format!(
                        "raft rejected the configuration change at {index}: {error}"
                    ))
                })?;
                if configuration::from_raft(&state) != configuration {
                    return Err(InvariantViolation(format!(
                        "configuration at {index} is {configuration:?} for the state machine and {state:?} for raft"
                    )));
                }
                tracing::info!(index, ?configuration, "switched to configuration");
            }
            self.history.changed(index, configuration);
        }
        invariants::ensure!(
            (self.positions.applied..=self.positions.handed_out).contains(&index),
            "entry {index} was applied after entry {}, and {} was handed out last",
            self.positions.applied,
            self.positions.handed_out
        );
        self.positions.applied = index;
        self.advance_applied();
        self.apply_lag.applied(index, self.now);
        self.step_down_if_removed();
        self.drop_expired_snapshot();
        Ok(())
    }

    /// Returns the current state, as far as the core knows it.
    pub fn status(&self) -> Status {
        let raft = &self.raw.raft;
        let is_leader = self.is_leader();
        let mut peers: Vec<crate::PeerStatus> = raft
            .prs()
            .iter()
            .map(|(id, peer)| crate::PeerStatus {
                id: *id,
                learner: !raft.prs().conf().voters().contains(*id),
                matched: if is_leader { peer.matched } else { 0 },
                recently_active: *id == self.id || peer.recent_active,
                replication: is_leader.then_some(match peer.state {
                    raft::ProgressState::Probe => Replication::Probe,
                    raft::ProgressState::Replicate => Replication::Replicate,
                    raft::ProgressState::Snapshot => Replication::Snapshot,
                }),
            })
            .collect();
        peers.sort_unstable_by_key(|peer| peer.id);
        Status {
            id: self.id,
            term: raft.term,
            leader: raft.leader_id,
            role: role_of(raft.state),
            committed: raft.raft_log.committed,
            applied: self.positions.applied,
            last_index: raft.raft_log.last_index(),
            first_index: self.log().first(),
            disk_stalled: self.disk_stalled,
            transferee: raft.lead_transferee.unwrap_or(0),
            peers,
        }
    }

    /// Returns whether something can only continue after more entries are applied. Otherwise `Applied` may be reported
    /// late.
    pub fn waits_for_applied(&self) -> bool {
        let single_voter =
            self.options.advance_initial_election && !self.is_leader() && self.raw.raft.prs().is_singleton();
        single_voter || self.proposals.has_change() || self.is_full() || self.is_installing() || self.lags()
    }

    /// Returns the highest committed index.
    pub fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }
}

fn role_of(state: StateRole) -> Role {
    match state {
        StateRole::Follower => Role::Follower,
        StateRole::PreCandidate => Role::PreCandidate,
        StateRole::Candidate => Role::Candidate,
        StateRole::Leader => Role::Leader,
    }
}

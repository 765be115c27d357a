//! The `raft` crate's state machine. Only this file reads and changes its fields.

use raft::eraftpb::{self, ConfChangeV2, ConfState, Message, MessageType};
use raft::{Config, INVALID_ID, Progress, ProgressState, RaftState, RawNode, SnapshotStatus, StateRole};
use support::seeded_bugs::{SeededBug, seeded_bug};
use wal::Entry;

use super::event::HardState;
use super::log::memory::{InMemoryLog, from_raft};
use super::options::{CoreOptions, MESSAGE_BYTES_MAX, RecoveredState};
use super::violation::InvariantViolation;
use crate::encoding::configuration;
use crate::{AppliedPosition, Configuration, PeerStatus, Replication, Role};

/// Maximum number of append messages in flight to one follower. Same as etcd.
const INFLIGHT_MAX: usize = 512;

/// Largest [`RaftNode::window_bytes`].
const WINDOW_BYTES_MAX: u64 = 64 << 20;

/// Maximum size in bytes of the committed entries in one Ready.
const COMMITTED_BYTES_MAX: u64 = 8 << 20;

/// Raft, with its log in memory and the tick count.
pub(super) struct RaftNode {
    raw: RawNode<InMemoryLog>,
    now: u64,
    election_ticks: u64,
    window_bytes: u64,
}

/// Entries and messages to write, send and apply. The log in memory already has the snapshot and the entries.
pub(super) struct Ready {
    pub(crate) number: u64,
    pub(crate) snapshot: Option<AppliedPosition>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) must_sync: bool,
    pub(crate) messages: Vec<Message>,
    /// Entries that are committed, and durable here.
    pub(crate) committed: Vec<eraftpb::Entry>,
}

/// Queries.
impl RaftNode {
    pub(crate) fn id(&self) -> u64 {
        self.raw.raft.id
    }

    /// Returns the ticks since the start.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    /// Returns the configured election timeout.
    pub(crate) fn election_ticks(&self) -> u64 {
        self.election_ticks
    }

    /// Returns how many bytes of entries may wait for the leader or for a quorum. Further proposals stay in their queue.
    pub(super) fn window_bytes(&self) -> u64 {
        self.window_bytes
    }

    pub(crate) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    pub(crate) fn vote(&self) -> u64 {
        self.raw.raft.vote
    }

    /// Returns the ID of the leader, or 0.
    pub(crate) fn leader(&self) -> u64 {
        self.raw.raft.leader_id
    }

    pub(crate) fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Returns the target of the running leadership transfer.
    pub(crate) fn transferee(&self) -> Option<u64> {
        self.raw.raft.lead_transferee
    }

    /// Returns whether the leader will have been silent for the configured election timeout after the next tick.
    pub(crate) fn is_leader_overdue(&self) -> bool {
        self.raw.raft.election_elapsed as u64 + 1 >= self.election_ticks
    }

    /// Returns whether the randomized election timeout ends with the next tick.
    pub(crate) fn is_election_due(&self) -> bool {
        self.raw.raft.election_elapsed + 1 >= self.raw.raft.randomized_election_timeout()
    }

    pub(crate) fn log(&self) -> &InMemoryLog {
        self.raw.store()
    }

    /// Returns the first index after the snapshot, even if raft has only just accepted the snapshot.
    pub(crate) fn first_index(&self) -> u64 {
        self.raw.raft.raft_log.first_index()
    }

    /// Returns the applied index as far as raft may know it: never beyond [`persisted`](Self::persisted).
    pub(crate) fn applied(&self) -> u64 {
        self.raw.raft.raft_log.applied
    }

    pub(crate) fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    pub(crate) fn persisted(&self) -> u64 {
        self.raw.raft.raft_log.persisted
    }

    pub(crate) fn last_index(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// Returns the term and the index of the last entry. Such pairs compare as logs do in an election.
    pub(crate) fn last_entry(&self) -> (u64, u64) {
        (self.raw.raft.raft_log.last_term(), self.last_index())
    }

    pub(crate) fn has_entry(&self, index: u64, term: u64) -> bool {
        self.raw.raft.raft_log.match_term(index, term)
    }

    /// Returns whether an entry of the current term is committed.
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.raw.raft.commit_to_current_term()
    }

    /// Returns how many bytes a leader would append now, if that is enough for a proposal of `bytes`.
    pub(crate) fn room_for(&self, bytes: usize) -> Option<usize> {
        let uncommitted = self.raw.raft.uncommitted_size();
        let room = (self.window_bytes as usize).saturating_sub(uncommitted);
        (uncommitted == 0 || bytes <= room).then_some(room)
    }

    /// Returns the index of a snapshot that raft has accepted, but not yet returned in a Ready.
    pub(crate) fn accepted_snapshot(&self) -> Option<u64> {
        self.raw.snap().map(|snapshot| snapshot.get_metadata().index)
    }

    pub(crate) fn configuration(&self) -> Configuration {
        configuration::from_raft(&self.raw.raft.prs().conf().to_conf_state())
    }

    /// Returns whether this leader's log may have a configuration change that is not applied.
    pub(crate) fn has_pending_change(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    /// Returns whether this member may become leader.
    pub(crate) fn is_promotable(&self) -> bool {
        self.raw.raft.promotable()
    }

    pub(crate) fn is_voter(&self, id: u64) -> bool {
        self.raw.raft.prs().conf().voters().contains(id)
    }

    pub(crate) fn has_learners(&self) -> bool {
        !self.raw.raft.prs().conf().learners().is_empty()
    }

    pub(crate) fn has_single_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton()
    }

    /// Returns the voters, those of both halves in a joint configuration.
    pub(crate) fn voters(&self) -> Vec<u64> {
        self.raw.raft.prs().conf().voters().ids().iter().collect()
    }

    pub(crate) fn voters_except(&self, ids: [u64; 2]) -> Vec<u64> {
        let mut voters = self.voters();
        voters.retain(|id| !ids.contains(id));
        voters
    }

    pub(crate) fn is_joint(&self) -> bool {
        self.configuration().is_joint()
    }

    /// Returns whether the members for which `holds` is true are a quorum, of both halves in a joint configuration.
    pub(crate) fn is_quorum(&self, holds: impl Fn(u64) -> bool) -> bool {
        // The crate does not export the type of the result.
        let voters = self.raw.raft.prs().conf().voters();
        voters.vote_result(|id| Some(holds(id))) == voters.vote_result(|_| Some(true))
    }

    /// Returns whether another member is a quorum together with this one.
    pub(crate) fn is_partner(&self, other: u64) -> bool {
        self.is_quorum(|id| id == self.id() || id == other)
    }

    /// Returns whether `holds` is true for more than half of the [voters](Self::voters).
    pub(crate) fn holds_for_majority(&self, holds: impl Fn(&u64) -> bool) -> bool {
        let voters = self.raw.raft.prs().conf().voters().ids();
        2 * voters.iter().filter(holds).count() > voters.len()
    }

    pub(crate) fn peer(&self, id: u64) -> Option<&Progress> {
        self.raw.raft.prs().get(id)
    }

    /// Returns all members, this one too, in no particular order.
    pub(crate) fn peers(&self) -> impl ExactSizeIterator<Item = (u64, &Progress)> {
        self.raw.raft.prs().iter().map(|(id, peer)| (*id, peer))
    }

    pub(crate) fn peer_statuses(&self) -> Vec<PeerStatus> {
        let status = |(id, peer): (u64, &Progress)| PeerStatus {
            id,
            learner: !self.is_voter(id),
            matched: if self.is_leader() { peer.matched } else { 0 },
            recently_active: id == self.id() || peer.recent_active,
            replication: self.is_leader().then_some(match peer.state {
                ProgressState::Probe => Replication::Probe,
                ProgressState::Replicate => Replication::Replicate,
                ProgressState::Snapshot => Replication::Snapshot,
            }),
        };
        let mut peers: Vec<PeerStatus> = self.peers().map(status).collect();
        peers.sort_unstable_by_key(|peer| peer.id);
        peers
    }
}

/// Start, time and elections.
impl RaftNode {
    pub(crate) fn new(options: &CoreOptions, state: RecoveredState) -> Result<Self, InvariantViolation> {
        let config = Config {
            id: options.id,
            election_tick: options.election_ticks,
            heartbeat_tick: 1,
            applied: state.applied.index,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            max_inflight_msgs: INFLIGHT_MAX,
            // Both are off by default in the `raft` crate.
            check_quorum: true,
            pre_vote: options.pre_vote,
            max_uncommitted_size: WINDOW_BYTES_MAX,
            max_committed_size_per_ready: COMMITTED_BYTES_MAX,
            ..Config::default()
        };
        let HardState { term, vote, commit } = state.hard_state;
        let hard_state = eraftpb::HardState {
            term,
            vote,
            commit,
            ..Default::default()
        };
        let initial = RaftState::new(hard_state, configuration::to_raft(&state.applied.configuration));
        let log = InMemoryLog::new((state.start.index, state.start.term), state.entries, initial);
        let mut raw = RawNode::new(&config, log, &super::logger::bridge())
            .map_err(|error| InvariantViolation(error.to_string()))?;
        if options.advance_initial_election {
            raw.raft.election_elapsed = options.election_ticks.saturating_sub(2);
        }
        Ok(Self {
            raw,
            now: 0,
            election_ticks: options.election_ticks as u64,
            window_bytes: WINDOW_BYTES_MAX,
        })
    }

    pub(super) fn limit_window(&mut self, bytes: u64) {
        self.window_bytes = bytes.clamp(1, WINDOW_BYTES_MAX);
    }

    pub(crate) fn advance_clock(&mut self) {
        self.now += 1;
    }

    /// Advances raft's own timers, which send heartbeats and start elections.
    pub(crate) fn tick(&mut self) {
        self.raw.tick();
    }

    pub(crate) fn set_election_timeout(&mut self, ticks: usize) {
        self.raw.raft.set_randomized_election_timeout(ticks);
    }

    pub(crate) fn restart_election_timer(&mut self) {
        self.raw.raft.election_elapsed = 0;
    }

    /// Makes this member respond to candidates, which it ignores while it knows a leader.
    pub(crate) fn forget_leader(&mut self) {
        self.raw.raft.leader_id = INVALID_ID;
    }

    /// Starts an election. The member must be promotable, and its log durable.
    pub(crate) fn campaign(&mut self) {
        // Can only fail if it is not.
        let _ = self.raw.campaign();
    }

    /// Starts an election with a pre-vote. The member must be promotable, and PreVote enabled.
    #[seeded_bug(SeededBug::SuspicionWithoutPreVote, return self.raw.raft.campaign(raft::CAMPAIGN_ELECTION))]
    pub(crate) fn request_pre_votes(&mut self) {
        self.campaign();
    }

    /// Becomes a follower without a leader, in the same term.
    pub(crate) fn step_down(&mut self) {
        self.raw.raft.become_follower(self.term(), INVALID_ID);
    }

    /// Like [`step_down`](Self::step_down), but the election timer keeps running.
    pub(crate) fn withdraw_candidacy(&mut self) {
        let elapsed = self.raw.raft.election_elapsed;
        self.step_down();
        self.raw.raft.election_elapsed = elapsed;
    }

    /// Shows the voters the end of this log in requests for pre-votes, without becoming a candidate.
    pub(crate) fn send_last_entry(&mut self) {
        let (from, term, (log_term, index)) = (self.id(), self.term() + 1, self.last_entry());
        for to in self.voters_except([from, 0]) {
            self.outbox().push(Message {
                msg_type: MessageType::MsgRequestPreVote,
                from,
                to,
                term,
                log_term,
                index,
                ..Message::default()
            });
        }
    }

    pub(crate) fn transfer_leader(&mut self, to: u64) {
        self.raw.transfer_leader(to);
    }

    pub(crate) fn abort_transfer(&mut self) {
        self.raw.raft.abort_leader_transfer();
    }

    pub(crate) fn send_timeout_now(&mut self, to: u64) {
        self.raw.raft.send_timeout_now(to);
    }
}

/// Messages, entries and Readies.
impl RaftNode {
    /// Processes a valid message from a peer.
    pub(crate) fn step(&mut self, message: Message) {
        let requests_vote = message.get_msg_type() == MessageType::MsgRequestVote && !self.is_leader();
        let (term, elapsed) = (self.term(), self.raw.raft.election_elapsed);
        // On an error (unknown peer, dropped proposal) the message had no effect.
        if let Err(error) = self.raw.step(message) {
            tracing::debug!(%error, "raft rejected message");
        }
        // The election timer keeps running when a vote is refused (Raft paper, §5.2). The `raft` crate resets it on every
        // new term, so a candidate with a stale log could keep delaying the only electable member. Matters only without
        // PreVote.
        if requests_vote && self.term() > term && self.vote() == INVALID_ID {
            self.raw.raft.election_elapsed = elapsed;
        }
    }

    /// Processes the heartbeat response of a follower that is being probed, and sends no probe in return.
    pub(crate) fn step_without_probe(&mut self, response: Message) {
        // Raft sends nothing to a follower that seems to have the whole log. The response cannot commit anything.
        let (from, last_index) = (response.from, self.last_index());
        let peer = self.raw.raft.mut_prs().get_mut(from);
        let matched = peer.map(|peer| std::mem::replace(&mut peer.matched, last_index));
        self.step(response);
        if let Some((peer, matched)) = self.raw.raft.mut_prs().get_mut(from).zip(matched) {
            peer.matched = matched;
            peer.pause();
        }
    }

    /// Returns the messages that the next Ready will have.
    pub(crate) fn outbox(&mut self) -> &mut Vec<Message> {
        &mut self.raw.raft.msgs
    }

    pub(crate) fn send_append(&mut self, to: u64) {
        self.raw.raft.send_append(to);
    }

    /// Lets the entries after `index` flow to a follower, without counting any as acknowledged.
    #[seeded_bug(crate::DelayBug::ReceiptAcknowledges, peer.ins.free_to(..) => {
        peer.maybe_update(index);
        self.raw.raft.maybe_commit();
    })]
    pub(crate) fn stream_after(&mut self, to: u64, index: u64) {
        let Some(peer) = self.raw.raft.mut_prs().get_mut(to) else {
            return;
        };
        match peer.state {
            ProgressState::Probe => {
                peer.become_replicate();
                peer.optimistic_update(index);
            }
            ProgressState::Replicate => peer.ins.free_to(index),
            ProgressState::Snapshot => {}
        }
    }

    /// Makes the entries after `index` the next probe of a follower.
    pub(crate) fn probe_after(&mut self, to: u64, index: u64) {
        if let Some(peer) = self.raw.raft.mut_prs().get_mut(to) {
            peer.become_probe();
            peer.optimistic_update(index);
        }
    }

    pub(crate) fn report_unreachable(&mut self, id: u64) {
        self.raw.report_unreachable(id);
    }

    pub(crate) fn report_snapshot(&mut self, to: u64, has_arrived: bool) {
        match has_arrived {
            true => self.raw.report_snapshot(to, SnapshotStatus::Finish),
            false => self.raw.report_snapshot(to, SnapshotStatus::Failure),
        }
    }

    pub(crate) fn send_heartbeats(&mut self, to: &[u64]) {
        let (from, term, committed) = (self.id(), self.term(), self.committed());
        let voters = self.peers().filter(|(id, _)| to.contains(id));
        let heartbeat = |(to, peer): (u64, &Progress)| Message {
            msg_type: MessageType::MsgHeartbeat,
            from,
            to,
            term,
            commit: peer.matched.min(committed),
            ..Message::default()
        };
        let mut heartbeats = voters.map(heartbeat).collect();
        self.outbox().append(&mut heartbeats);
    }

    /// Commits the log up to `index` if that entry is from the current term. It must be durable on a quorum.
    pub(crate) fn commit_in_term(&mut self, index: u64) {
        let term = self.term();
        self.raw.raft.raft_log.maybe_commit(index, term);
    }

    /// Appends entries as leader, or else forwards them to the leader.
    pub(crate) fn propose(&mut self, entries: Vec<eraftpb::Entry>) -> raft::Result<()> {
        self.raw.raft.step(Message {
            msg_type: MessageType::MsgPropose,
            from: self.id(),
            entries: entries.into(),
            ..Message::default()
        })
    }

    /// Returns the term and the index of the entry before the empty one of a leader that was just elected.
    pub(super) fn entry_before_term(&self) -> Option<(u64, u64)> {
        let log = &self.raw.raft.raft_log;
        let first = log
            .unstable
            .entries
            .iter()
            .find(|entry| entry.term == self.term())?;
        Some((log.term(first.index - 1).ok()?, first.index - 1))
    }

    /// Turns the empty entry of a leader that was just elected into a configuration change. No Ready may have been taken since
    /// the election.
    pub(super) fn replace_empty_entry(&mut self, change: bytes::Bytes) {
        let Some((_, before)) = self.entry_before_term() else {
            return;
        };
        let position = (self.term(), before + 1);
        let raft = &mut self.raw.raft;
        let unstable = &mut raft.r.raft_log.unstable;
        unstable.entries_size += change.len();
        let sent = raft
            .msgs
            .iter_mut()
            .flat_map(|message| message.entries.iter_mut());
        let mut replaced = Vec::new();
        for entry in unstable.entries.iter_mut().chain(sent) {
            if (entry.term, entry.index) == position {
                entry.set_entry_type(eraftpb::EntryType::EntryConfChange);
                entry.data = change.clone();
                replaced = vec![entry.clone()];
            }
        }
        raft.maybe_increase_uncommitted_size(&replaced);
        raft.pending_conf_index = raft.pending_conf_index.max(position.1);
    }

    /// Appends an entry as leader, without raft's checks of proposals.
    pub(crate) fn append(&mut self, entry: eraftpb::Entry) {
        if entry.get_entry_type() != eraftpb::EntryType::EntryNormal {
            self.raw.raft.pending_conf_index = self.last_index() + 1;
        }
        if self.raw.raft.append_entry(&mut [entry]) {
            self.raw.raft.bcast_append();
        }
    }

    pub(crate) fn apply_change(&mut self, change: &ConfChangeV2) -> raft::Result<ConfState> {
        self.raw.apply_conf_change(change)
    }

    pub(crate) fn log_mut(&mut self) -> &mut InMemoryLog {
        self.raw.mut_store()
    }

    /// Takes the messages without a Ready, if raft has nothing else.
    pub(crate) fn bypass_ready(&mut self) -> Vec<Message> {
        let mut messages = std::mem::take(self.outbox());
        if self.raw.has_ready() {
            std::mem::swap(self.outbox(), &mut messages);
        }
        messages
    }

    /// Takes the next Ready. Raft continues at once, and learns later that it [is durable](Self::on_persisted).
    pub(crate) fn take_ready(&mut self) -> Option<Ready> {
        let mut ready = self.raw.has_ready().then(|| self.raw.ready())?;
        let metadata = ready.snapshot().get_metadata();
        let taken = Ready {
            number: ready.number(),
            snapshot: (!ready.snapshot().is_empty()).then(|| AppliedPosition {
                index: metadata.index,
                term: metadata.term,
                configuration: configuration::from_raft(metadata.get_conf_state()),
            }),
            hard_state: ready.hs().map(|state| HardState {
                term: state.term,
                vote: state.vote,
                commit: state.commit,
            }),
            must_sync: ready.must_sync(),
            entries: ready.take_entries().into_iter().map(from_raft).collect(),
            messages: match self.is_leader() {
                true => ready.take_messages(),
                false => ready.take_persisted_messages(),
            },
            committed: ready.take_committed_entries(),
        };
        if let Some(snapshot) = &taken.snapshot {
            self.log_mut().reset(snapshot.index, snapshot.term);
        }
        self.log_mut().append(&taken.entries);
        self.raw.advance_append_async(ready);
        Some(taken)
    }

    /// Reports that the Readies up to `number` are durable.
    pub(crate) fn on_persisted(&mut self, number: u64) {
        self.raw.on_persist_ready(number);
    }

    pub(crate) fn on_applied(&mut self, index: u64) {
        self.raw.advance_apply_to(index);
    }

    #[cfg(test)]
    pub(crate) fn raw(&mut self) -> &mut raft::Raft<InMemoryLog> {
        &mut self.raw.raft
    }
}

//! Initial state of the consensus core.

use std::collections::VecDeque;

use bytes::Bytes;
use raft::{Config, RaftState, RawNode, ReadOnlyOption};
use support::SplitMix64;
use wal::Entry;

use super::conf_history::TermAndConfHistory;
use super::event::{Effects, HardState};
use super::log::InMemoryLog;
use super::proposals::Proposals;
use super::reads::ReadIndexQueue;
use super::{
    COMMITTED_BYTES_MAX, INFLIGHT_MAX, InvariantViolation, MESSAGE_BYTES_MAX, RaftCore, UNCOMMITTED_BYTES_MAX,
};
use crate::{AppliedPosition, ChangeKind, ConfChange, LeaderChange, Role, configuration};

/// Settings of the consensus core.
#[derive(Clone, Debug)]
pub struct CoreOptions {
    /// ID of this member.
    pub id: u64,
    /// Ticks without a leader before an election starts: a random number between this and twice as many.
    pub election_ticks: usize,
    /// Run a pre-vote before raising the term.
    pub pre_vote: bool,
    /// Start with the election timer advanced. A single voter starts an election at once.
    pub advance_initial_election: bool,
    /// Ticks before an unanswered ReadIndex request is repeated.
    pub read_retry_ticks: u64,
    /// Ticks before queued proposals and pending reads fail.
    pub request_ticks: u64,
    /// Applied entries kept for followers.
    pub log_retain_entries: u64,
    /// Maximum size in bytes of the applied entries kept.
    pub log_retain_bytes: u64,
    /// Boot ID in read contexts, and seed of election timeouts. Must differ between boots.
    pub seed: u64,
}

/// State of a member after a restart.
#[derive(Clone, Debug, Default)]
pub struct RecoveredState {
    /// The entry before the first of `entries`.
    pub start: AppliedPosition,
    /// The log after `start`, without gaps.
    pub entries: Vec<Entry>,
    /// Term, vote and commit index.
    pub hard_state: HardState,
    /// Position of the state machine: not before `start`, not after the last entry.
    pub applied: AppliedPosition,
}

impl RaftCore {
    /// Creates the core from a recovered state. Fails if that state is inconsistent.
    pub fn new(options: CoreOptions, recovered: RecoveredState) -> Result<Self, InvariantViolation> {
        let RecoveredState {
            start,
            entries,
            hard_state,
            applied,
        } = recovered;
        let last = entries
            .last()
            .map_or((start.index, start.term), |entry| (entry.index, entry.term));
        if applied.index < start.index || applied.index > last.0 {
            return Err(InvariantViolation(format!(
                "applied {} outside the log ({}, {}]",
                applied.index, start.index, last.0
            )));
        }
        applied
            .configuration
            .check()
            .map_err(|reason| InvariantViolation(reason.to_string()))?;
        let hard_state = hard_state.repaired(applied.index, last.0, last.1);

        let config = Config {
            id: options.id,
            election_tick: options.election_ticks,
            heartbeat_tick: 1,
            applied: applied.index,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            max_inflight_msgs: INFLIGHT_MAX,
            // Both are off by default in the `raft` crate.
            check_quorum: true,
            pre_vote: options.pre_vote,
            read_only_option: ReadOnlyOption::Safe,
            max_uncommitted_size: UNCOMMITTED_BYTES_MAX,
            max_committed_size_per_ready: COMMITTED_BYTES_MAX,
            ..Config::default()
        };
        let HardState { term, vote, commit } = hard_state;
        let raft_hard_state = raft::eraftpb::HardState {
            term,
            vote,
            commit,
            ..Default::default()
        };
        let initial = RaftState::new(raft_hard_state, configuration::to_raft(&applied.configuration));

        let mut history = TermAndConfHistory::new(start.clone());
        let replayed = entries.iter().take_while(|entry| entry.index <= applied.index);
        let mut changes = replayed
            .clone()
            .filter(|entry| entry.kind != 0)
            .map(|entry| entry.index);
        replayed.for_each(|entry| history.committed(entry.index, entry.term));
        if let Some(first) = changes.next() {
            history.add_recovered(
                first,
                changes.last().unwrap_or(first),
                applied.configuration.clone(),
            );
        }

        let log = InMemoryLog::new((start.index, start.term), entries, initial);
        let raw = RawNode::new(&config, log, &crate::logger::bridge())
            .map_err(|error| InvariantViolation(error.to_string()))?;
        let mut core = Self {
            id: options.id,
            raw,
            now: 0,
            // Members that start at the same instant need different timeouts. The seed must not contain the ID too,
            // because the two could cancel out.
            random: SplitMix64(options.seed ^ options.id.rotate_left(32)),
            election_timeout: 0,
            last_leader_change: LeaderChange {
                term: hard_state.term,
                leader: 0,
                role: Role::Follower,
            },
            proposals: Proposals::new(options.request_ticks),
            reads: ReadIndexQueue::new(
                options.id,
                options.seed,
                options.read_retry_ticks,
                options.request_ticks,
            ),
            sent: Default::default(),
            sent_changes: Default::default(),
            forwarding: Default::default(),
            positions: super::ahead::ApplyPositions::new(applied.index),
            ignored_rejections: Default::default(),
            suspicion: None,
            apply_lag: Default::default(),
            health: Default::default(),
            transfer: None,
            disk_stalled: false,
            in_flight: VecDeque::new(),
            messages_awaiting_persist: VecDeque::new(),
            persisted_number: 0,
            persisted_tick: 0,
            unpersisted_bytes: 0,
            last_written_index: last.0,
            durable_vote: (hard_state.term, hard_state.vote),
            history,
            snapshot_marker_index: start.index,
            pending_snapshot: None,
            catch_up: Default::default(),
            snapshot_retry_tick: 0,
            last_acknowledgement: None,
            lost_tail: Default::default(),
            effects: Effects::default(),
            options,
        };
        core.draw_election_timeout();
        if core.options.advance_initial_election {
            core.raw.raft.election_elapsed = core.options.election_ticks.saturating_sub(2);
        }
        Ok(core)
    }
}

/// Returns the first entries and the hard state of a new cluster's log. They are the same as etcd's, so that an index
/// means the same in both.
pub fn bootstrap_entries(members: &[(u64, Bytes)]) -> (Vec<Entry>, HardState) {
    let entry = |(index, (id, context)): (u64, &(u64, Bytes))| {
        let change = ConfChange::single(0, ChangeKind::AddVoter, *id, context.clone());
        let (kind, data) = change.encode();
        Entry {
            kind,
            index,
            term: 1,
            data: data.into(),
        }
    };
    let entries: Vec<Entry> = (1..).zip(members).map(entry).collect();
    let hard_state = HardState {
        term: 1,
        vote: 0,
        commit: entries.len() as u64,
    };
    (entries, hard_state)
}

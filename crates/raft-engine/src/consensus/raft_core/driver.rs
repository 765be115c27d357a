//! Queries and settings of the core, besides events and effects.

use std::time::Duration;

use bytes::Bytes;
use wal::Entry;

use super::RaftCore;
use crate::consensus::health::speed::Activity;
use crate::consensus::log::backlog::{Backlog, BacklogRead};
use crate::consensus::violation::{InvariantViolation, ensure};
use crate::{Health, Notice, Status, UnknownOutcome};

impl RaftCore {
    /// Returns the current state, as far as the core knows it.
    pub fn status(&self) -> Status {
        let raft = &self.raft;
        Status {
            id: raft.id(),
            term: raft.term(),
            leader: raft.leader(),
            role: raft.role(),
            committed: raft.committed(),
            applied: self.positions.applied,
            last_index: raft.last_index(),
            first_index: raft.log().first(),
            disk_stalled: self.health.is_disk_stalled,
            transferee: raft.transferee().unwrap_or(0),
            peers: raft.peer_statuses(),
        }
    }

    /// Returns the highest committed index.
    pub(crate) fn committed(&self) -> u64 {
        self.raft.committed()
    }

    /// Returns whether something can only continue after more entries are applied. Otherwise `Applied` may be reported
    /// late.
    pub(crate) fn waits_for_applied(&self) -> bool {
        let raft = &self.raft;
        self.role.wants_to_lead_alone(raft)
            || self.proposer.queue.has_change()
            || self.writes.is_full(raft)
            || self.writes.is_installing(raft)
            || self.health.apply_lag.lags(raft)
    }

    /// Fails the requests that wait for a leader, so that their callers can use another member: all reads, and each own
    /// proposal for which `withdraw` returns true. Such a proposal will never be committed. While a leader is known,
    /// only proposals fail, and only if this member lags behind it.
    pub fn withdraw_waiting(&mut self, withdraw: &dyn Fn(&Bytes) -> bool) {
        if self.raft.leader() == 0 || self.health.is_lagging() {
            self.proposer.queue.withdraw(withdraw);
        }
        if self.raft.leader() == 0 {
            self.reads.queue.leader_changed();
            self.reads.queue.withdraw();
        }
    }

    /// Returns the own proposals that may or may not be committed, and will not be repeated. Call after a poll.
    pub fn take_unknown_outcomes(&mut self) -> Vec<(Bytes, UnknownOutcome)> {
        self.proposer.take_unknown_outcomes()
    }

    /// Returns the IDs of the own configuration changes that the last tick has given up.
    pub(crate) fn take_unknown_changes(&mut self) -> Vec<(u64, UnknownOutcome)> {
        self.proposer.take_unknown_changes()
    }

    /// Checks all invariants. Takes time proportional to the length of the log.
    pub fn check_invariants(&self) -> Result<(), InvariantViolation> {
        self.check_positions()?;
        self.writes.check_all(&self.raft)?;
        self.raft.log().check(self.raft.term())?;
        self.proposer.queue.check()?;
        self.reads.queue.check()?;
        self.retention.check()
    }

    /// Checks the invariants that take constant time. Runs after every event in debug builds.
    pub(super) fn check_positions(&self) -> Result<(), InvariantViolation> {
        let raft = &self.raft;
        let (applied, committed) = (raft.applied(), raft.committed());
        let (persisted, last) = (raft.persisted(), raft.last_index());
        ensure!(
            applied <= committed.min(persisted) && committed.max(persisted) <= last,
            "applied {applied}, committed {committed}, persisted {persisted} and last index {last} are out of order"
        );
        self.writes.check(raft, self.retention.marker())
    }

    /// Enables what only the engine supports. It must serve [`next_backlog_read`](Self::next_backlog_read), and keep the
    /// log on disk after [`releasable`](Self::releasable). If the state machine `can_hold_writes`, it gets entries beyond
    /// [`log_durable`](Self::log_durable). `lost_tail` is the term and the index up to which the log has lost synced entries.
    pub(crate) fn attach_to_engine(
        &mut self,
        tick: Duration,
        can_hold_writes: bool,
        lost_tail: Option<(u64, u64)>,
        is_restored: bool,
    ) {
        self.retention.keeps_backlog = true;
        self.health.set_tick_length(tick);
        self.positions.may_run_ahead = can_hold_writes;
        self.lost_tail.set(&self.raft, lost_tail, is_restored);
    }

    pub(crate) fn limit_window(&mut self, bytes: u64) {
        self.raft.limit_window(bytes);
    }

    pub(crate) fn defer_elections(&mut self, defers: bool) {
        self.suspicion.defers = defers;
    }

    /// Like `Event::Read`, but the outcome does not wait for the commit of granted entries.
    pub(crate) fn confirm_leader(&mut self, number: u64) {
        self.reads.queue.add_without_commit(number, self.raft.now());
    }

    pub(crate) fn allow_handovers(&mut self, is_allowed: bool) {
        self.health.may_hand_over = is_allowed;
    }

    /// See [`Handle::give_up_lost_entries`](crate::Handle::give_up_lost_entries).
    pub(crate) fn give_up_lost_entries(&mut self, record: Option<Bytes>) {
        self.lost_tail.give_up(record);
    }

    /// Returns the index up to which the state may become durable.
    pub(crate) fn log_durable(&self) -> u64 {
        self.positions.durable
    }

    /// Returns the index up to which the log on disk is needed neither for a restart nor after a snapshot.
    pub(crate) fn releasable(&self) -> u64 {
        self.retention.marker().min(self.raft.log().pinned_after())
    }

    /// Sets the size of the last checkpoint, which limits the backlog.
    pub(crate) fn set_checkpoint_bytes(&mut self, bytes: u64) {
        self.retention.catch_up.checkpoint_bytes = bytes;
    }

    /// Sets the index after which the disk may have entries for followers that return; `None` if it keeps none for them.
    pub(crate) fn set_retained_after(&mut self, index: Option<u64>) {
        self.retention.on_disk.retained_after = index;
    }

    /// Returns what to read from the log on disk. Report the result with [`backlog_read`](Self::backlog_read) or
    /// [`terms_read`](Self::terms_read).
    pub(crate) fn next_backlog_read(&mut self) -> Option<BacklogRead> {
        self.retention.next_read(&self.raft)
    }

    pub(crate) fn backlog_read(&mut self, from: u64, result: wal::Result<Vec<Entry>>) {
        self.retention.entries_read(&mut self.raft, from, result);
    }

    pub(crate) fn terms_read(&mut self, last: u64, earlier: Option<Backlog>) {
        self.retention.terms_read(&mut self.raft, last, earlier);
    }

    /// Records this member's leader priority, and what the log writer and the applier have done. Call before each tick.
    pub(crate) fn observe(&mut self, priority: u16, log: Activity, store: Activity) {
        self.health.observe(&self.raft, priority, log, store);
    }

    /// Sets the time since the start, and whether this member saves round trips. Call before each turn.
    pub fn begin_turn(&mut self, now: Duration, saves_round_trips: bool) {
        (self.round_trips.now, self.round_trips.is_enabled) = (now, saves_round_trips);
    }

    /// Sets how long a follower on which nobody waits may hear of commits late, and whether this member has watchers.
    pub fn delay_commit_notices(&mut self, delay: Duration, is_watched: bool) {
        (self.commit_notices.delay, self.commit_notices.is_unwatched) = (delay, !is_watched);
    }

    /// Returns the time since the start at which a turn is due even without an event or a tick.
    pub fn next_turn(&self) -> Option<Duration> {
        self.commit_notices.due()
    }

    pub(crate) fn persisted(&self) -> u64 {
        self.raft.persisted()
    }

    pub(crate) fn last_index(&self) -> u64 {
        self.raft.last_index()
    }

    pub(crate) fn last_term(&self) -> u64 {
        self.raft.last_entry().0
    }

    /// Keeps the entries up to `index` from followers, as soon as they are applied.
    pub(crate) fn release_entries(&mut self, index: u64) {
        if index > self.retention.released {
            self.retention.released = index;
            let applied = self.raft.applied();
            self.retention.compact(&mut self.raft, applied);
        }
    }

    /// Sets the test for entries that followers may commit before the leader.
    pub(crate) fn allow_early_commits(&mut self, is_allowed: fn(&Entry) -> bool) {
        self.grants.is_allowed = Some(is_allowed);
    }

    /// Returns the highest grant of this leader in its term, or 0.
    pub(crate) fn granted(&self) -> u64 {
        self.grants.highest_sent()
    }

    /// Returns the uncommitted entries that followers have been allowed to commit since the last call.
    pub(crate) fn take_granted(&mut self) -> impl Iterator<Item = &Entry> {
        let indexes = self.grants.take_granted(&self.raft);
        indexes.filter_map(|index| self.raft.log().get(index))
    }

    /// Returns the entries after `index` that are durable here, as far as they are in memory.
    pub(crate) fn durable_after(&self, index: u64) -> impl Iterator<Item = &Entry> {
        (index + 1..=self.raft.persisted()).filter_map(|index| self.raft.log().get(index))
    }

    pub(crate) fn health(&self) -> Health {
        self.health.summary(&self.raft)
    }

    /// Returns the handover or transfer that has begun since the last call.
    pub(crate) fn take_handover(&mut self) -> Option<Notice> {
        self.health.started.take()
    }

    pub(crate) fn is_store_stalled(&self) -> bool {
        self.health.is_store_stalled(&self.raft)
    }

    /// Returns the ticks for which the oldest committed entry has waited for the state machine.
    pub(crate) fn apply_delay(&self) -> u64 {
        self.health.apply_lag.delay(self.raft.now())
    }
}

//! The raft loop: passes events to the consensus core and executes the resulting effects. A turn never blocks. It runs
//! on the thread that queued an event, or on the raft thread when a tick is due.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Instant;

use bytes::Bytes;

use super::applier::PendingCheckpoint;
use super::event_queue::EventBatch;
use super::shared::Shared;
use super::waiter::{ReadWaiter, TransferWaiter};
use super::workers::jobs::{ApplyJob, WriteJob};
use super::workers::schedule::{Start, Worker};
use super::workers::{self, takes_inline};
use crate::consensus::{Effects, Event, InvariantViolation, RaftCore, Write};
use crate::{Checkpoint, Fault, Notice, PeerMessage, ReadError, Transport};

pub(crate) struct RaftLoop {
    shared: Arc<Shared>,
    core: RaftCore,
    log: wal::Reader,
    transport: Arc<dyn Transport>,
    pending_checkpoint: Arc<PendingCheckpoint>,
    checkpoints: HashMap<u64, Checkpoint>,
    /// Followers that are being sent a snapshot. The reference dies when the transport drops its checkpoint.
    snapshots_in_flight: HashMap<u64, Weak<()>>,
    /// Directories of received snapshots, by the ID that the core uses for them.
    snapshot_dirs: HashMap<u64, PathBuf>,
    read_waiters: HashMap<u64, Vec<ReadWaiter>>,
    transfer_waiters: HashMap<u64, TransferWaiter>,
    /// The last ID given to a snapshot directory, read or transfer.
    last_id: u64,
    /// A write that changes only the commit index. It waits for the next write that is synced.
    deferred_write: Option<Write>,
    /// Whether there has been such a write since the last tick.
    has_committed_in_tick: bool,
    /// Index up to which the log writer was told to release the log.
    released: u64,
    /// Last entry passed to the applier.
    handed_out: u64,
    disk_stalled: bool,
    store_stalled: bool,
    started: Instant,
    next_tick: Instant,
}

/// Runs the raft thread: triggers ticks until the engine is closed, then shuts the raft loop down.
pub(crate) fn run(shared: &Arc<Shared>, raft: RaftLoop) -> Result<(), Fault> {
    // Catches panics: the loop and `Shared` refer to each other, so the loop must leave `Shared` in any case.
    shared.run_guarded(|| tick_loop(shared, raft));
    let stopped = shared.raft_loop.lock().take();
    if let Some(mut raft) = stopped {
        raft.finish();
    }
    Ok(())
}

fn tick_loop(shared: &Arc<Shared>, mut raft: RaftLoop) -> Result<(), Fault> {
    let started = raft.execute_all();
    let mut next_turn = raft.next_turn();
    *shared.raft_loop.lock() = Some(raft);
    started?;
    // Process events that were queued before the loop was available.
    shared.run_if_idle();
    while shared.events.wait_until(next_turn) {
        if let Some(raft) = &mut *shared.raft_loop.lock() {
            if shared.now() >= raft.next_turn()
                && let Some(batch) = shared.events.try_take()
            {
                raft.turn(batch)?;
            }
            next_turn = raft.next_turn();
        }
        shared.run_if_idle();
    }
    Ok(())
}

impl RaftLoop {
    pub(crate) fn new(
        shared: Arc<Shared>,
        core: RaftCore,
        log: wal::Reader,
        transport: Arc<dyn Transport>,
        pending_checkpoint: Arc<PendingCheckpoint>,
    ) -> Self {
        let start = shared.now();
        Self {
            released: core.releasable(),
            started: start,
            next_tick: start + shared.options.heartbeat_interval,
            shared,
            core,
            log,
            transport,
            pending_checkpoint,
            checkpoints: HashMap::new(),
            snapshots_in_flight: HashMap::new(),
            snapshot_dirs: HashMap::new(),
            read_waiters: HashMap::new(),
            transfer_waiters: HashMap::new(),
            last_id: 0,
            deferred_write: None,
            has_committed_in_tick: false,
            handed_out: 0,
            disk_stalled: false,
            store_stalled: false,
        }
    }

    /// Returns when the next turn is due, even without events.
    pub(crate) fn next_turn(&self) -> Instant {
        let due = self.core.next_turn().map(|due| self.started + due);
        due.map_or(self.next_tick, |due| due.min(self.next_tick))
    }

    /// Processes queued events and a due tick, then executes the resulting effects.
    pub(crate) fn turn(&mut self, batch: EventBatch) -> Result<(), Fault> {
        let time = self.shared.now();
        support::failpoint::point!("raftBeforeTurn");
        let saves_round_trips = self.shared.saves_round_trips.load(Ordering::Relaxed);
        self.core
            .begin_turn(time.saturating_duration_since(self.started), saves_round_trips);
        self.core
            .release_entries(self.shared.released.load(Ordering::Relaxed));
        let options = &self.shared.options;
        self.core
            .delay_commit_notices(options.tuning.commit_notice_delay, options.observer.is_watched());
        let was_due = self.core.next_turn();
        self.process_batch(batch)?;
        self.shared
            .last_term
            .store(self.core.last_term(), Ordering::Relaxed);
        if time >= self.next_tick {
            self.tick(time)?;
        }
        self.execute_all()?;
        if let Some(due) = self.core.next_turn().filter(|due| was_due != Some(*due)) {
            self.shared.events.end_wait_at(self.started + due);
        }
        support::failpoint::point!("raftAfterTurn");
        self.shared
            .events
            .set_waits_for_applied(self.core.waits_for_applied());
        self.publish_status();
        Ok(())
    }

    /// Checks the invariants of the consensus core. For simulations, because it walks the whole log.
    pub(crate) fn check_invariants(&self) -> Result<(), Fault> {
        self.core
            .check_invariants()
            .map_err(|InvariantViolation(reason)| Fault::Internal(reason))
    }

    pub(crate) fn core(&self) -> &RaftCore {
        &self.core
    }

    /// Closes the queues of the log writer and the applier. Both finish the jobs that are already queued.
    pub(crate) fn finish(&mut self) {
        self.flush_deferred_write();
        self.shared.write_jobs.close();
        self.shared.apply_jobs.close();
        self.shared.read_jobs.close_and_drain();
        workers::close(&self.shared);
    }

    fn tick(&mut self, time: Instant) -> Result<(), Fault> {
        let shared = self.shared.clone();
        let options = &shared.options;
        let interval = options.heartbeat_interval;
        let late = time - self.next_tick;
        if late > interval {
            options.observer.heartbeat_late(late);
        }
        // After a pause of the process there is one tick, not one for each missed interval. Otherwise the missed ticks
        // would start an election before the queued messages are read.
        self.next_tick = (self.next_tick + interval).max(time);

        let stalled = shared.log_time.running_for(time) > interval * options.election_ticks as u32;
        if stalled != self.disk_stalled {
            self.disk_stalled = stalled;
            match stalled {
                true => tracing::warn!("WAL disk stalled: no write completed within the election timeout"),
                false => tracing::info!("WAL disk recovered"),
            }
            options.observer.disk_stalled(stalled);
            self.handle_event(Event::DiskStalled(stalled))?;
        }
        self.fail_abandoned_snapshots()?;
        self.flush_deferred_write();
        if std::mem::take(&mut self.has_committed_in_tick) {
            // The thread that was to write the commit index may hang in the store.
            workers::wake(&shared);
        }
        // etcd passes this point with each heartbeat, so its tests expect it to stall an idle member too.
        support::failpoint::if_set!("raftBeforeSave" => workers::add(&shared, Worker::Log, Start::Wake));
        self.release_log();
        self.follow_retention();
        let priority = shared.priority.load(Ordering::Relaxed);
        self.core
            .observe(priority, shared.log_time.read(time), shared.apply_time.read(time));
        self.core
            .give_up_lost_entries(shared.record_of_loss.lock().clone());
        self.core
            .allow_handovers(shared.may_hand_over.load(Ordering::Relaxed));
        self.core
            .defer_elections(shared.defers_elections.load(Ordering::Relaxed));
        self.handle_event(Event::Tick)?;
        self.publish_health();
        shared
            .apply_delay
            .store(self.core.apply_delay(), Ordering::Relaxed);
        for (proposal, reason) in self.core.take_unknown_outcomes() {
            options.observer.outcome_unknown(&proposal, reason);
        }
        for (id, reason) in self.core.take_unknown_changes() {
            options.observer.change_outcome_unknown(id, reason);
        }
        Ok(())
    }

    fn publish_health(&mut self) {
        let observer = &self.shared.options.observer;
        let health = self.core.health();
        let before = std::mem::replace(&mut *self.shared.health.lock(), health);
        if self.core.is_store_stalled() != self.store_stalled {
            self.store_stalled = !self.store_stalled;
            match self.store_stalled {
                true => tracing::warn!("store stalled: no entry applied within two election timeouts"),
                false => tracing::info!("store recovered"),
            }
            observer.notice(Notice::StoreStalled(self.store_stalled));
        }
        if health.is_lagging != before.is_lagging {
            match health.is_lagging {
                true => {
                    tracing::warn!(sync_time = ?health.sync_time, apply_time = ?health.apply_time, "member lags behind the others")
                }
                false => tracing::info!("member has stopped lagging"),
            }
            observer.lagging(health.is_lagging);
        }
        self.publish_handover();
    }

    fn publish_handover(&mut self) {
        let Some(notice) = self.core.take_handover() else {
            return;
        };
        let observer = &self.shared.options.observer;
        if let Notice::Handover { reason, .. } = notice {
            observer.handover(reason);
        }
        observer.notice(notice);
    }

    fn release_log(&mut self) {
        let releasable = self.core.releasable();
        if releasable > self.released {
            self.released = releasable;
            self.queue_write(WriteJob::Release(releasable));
        }
    }

    #[support::seeded_bugs::seeded_bug(crate::BacklogBug::DiskNotFreed, self.log.retains_too_much() => false)]
    fn follow_retention(&mut self) {
        self.core.set_retained_after(self.log.retained_after());
        // The jobs would pile up behind a stalled disk.
        if self.log.retains_too_much() && !self.disk_stalled {
            self.queue_write(WriteJob::TrimRetained);
        }
    }

    /// Reports snapshots as failed that the transport dropped without a report. Raft would wait for the report for
    /// ever.
    fn fail_abandoned_snapshots(&mut self) -> Result<(), Fault> {
        let lost = self
            .snapshots_in_flight
            .extract_if(|_, alive| alive.strong_count() == 0);
        let mut lost: Vec<u64> = lost.map(|(to, _)| to).collect();
        lost.sort_unstable();
        lost.into_iter()
            .try_for_each(|to| self.handle_event(Event::SnapshotSent { to, ok: false }))
    }

    fn publish_status(&self) {
        let status = self.core.status();
        *self.shared.status.lock() = status;
    }

    fn handle_event(&mut self, event: Event) -> Result<(), Fault> {
        self.core
            .handle(event)
            .map_err(|InvariantViolation(reason)| Fault::Internal(reason))
    }

    fn allocate_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn process_batch(&mut self, mut batch: EventBatch) -> Result<(), Fault> {
        // Durable and applied positions first: later events may depend on them.
        if batch.persisted > 0 {
            self.handle_event(Event::Persisted(batch.persisted))?;
        }
        if batch.applied > 0 {
            self.handle_event(Event::Applied {
                index: batch.applied,
                changes: batch.changes,
            })?;
        }
        if batch.durable > 0 {
            self.handle_event(Event::Durable(batch.durable))?;
        }
        for event in batch.events {
            if let Event::SnapshotSent { to, .. } = event {
                self.snapshots_in_flight.remove(&to);
            }
            if let Event::SnapshotMade { .. } = event
                && let Some((token, checkpoint, bytes)) = self.pending_checkpoint.lock().take()
            {
                self.core.set_checkpoint_bytes(bytes);
                self.checkpoints.insert(token, checkpoint);
            }
            self.handle_event(event)?;
        }
        for (message, files) in batch.messages {
            let files = files.map(|path| {
                let id = self.allocate_id();
                self.snapshot_dirs.insert(id, path);
                id
            });
            self.handle_event(Event::Message(message, files))?;
        }
        // After the messages, which may be the last ones of that process.
        batch.down.into_iter().for_each(|id| self.core.suspect(id));
        if let Some((from, entries)) = batch.backlog {
            self.core.backlog_read(from, entries);
        }
        if let Some((last, earlier)) = batch.terms {
            self.core.terms_read(last, earlier);
        }
        if !batch.proposals.is_empty() {
            self.handle_event(Event::Propose(batch.proposals))?;
        }
        if batch.reads.iter().any(|waiter| !waiter.needs_commit) {
            let id = self.allocate_id();
            let waiters = batch.reads.extract_if(.., |waiter| !waiter.needs_commit);
            self.read_waiters.insert(id, waiters.collect());
            self.core.confirm_leader(id);
        }
        if !batch.reads.is_empty() {
            let id = self.allocate_id();
            self.read_waiters.insert(id, batch.reads);
            self.handle_event(Event::Read(id))?;
        }
        for (to, waiter) in batch.transfers {
            let id = self.allocate_id();
            self.transfer_waiters.insert(id, waiter);
            self.handle_event(Event::Transfer { to, number: id })?;
            self.publish_handover();
        }
        if batch.withdraws_waiting {
            let observer = &*self.shared.options.observer;
            self.core
                .withdraw_waiting(&|proposal| observer.withdraw(proposal));
        }
        Ok(())
    }

    /// Defers a write that changes only the commit index until the next synced write or the next tick. Losing it only
    /// makes a restart slower.
    fn defer_commit_only_write(&mut self, mut write: Write) -> Option<Write> {
        if !write.must_sync {
            // On a quiet member, the tick would wake a thread only for this.
            if !std::mem::replace(&mut self.has_committed_in_tick, true)
                && self.start(Worker::Apply) == Start::Inline
            {
                self.shared.write_jobs.push(WriteJob::Write(write, None));
                workers::add(&self.shared, Worker::Log, Start::Last);
            } else {
                self.deferred_write = Some(write);
            }
            return None;
        }
        let deferred = self.deferred_write.take();
        write.hard_state = write
            .hard_state
            .or(deferred.and_then(|deferred| deferred.hard_state));
        Some(write)
    }

    fn flush_deferred_write(&mut self) {
        if let Some(write) = self.deferred_write.take() {
            self.queue_write(WriteJob::Write(write, None));
        }
    }

    fn queue_write(&self, job: WriteJob) {
        self.shared.write_jobs.push(job);
        workers::add(&self.shared, Worker::Log, self.start(Worker::Log));
    }

    fn queue_apply(&self, job: ApplyJob) {
        self.shared.apply_jobs.push(job);
        workers::add(&self.shared, Worker::Apply, self.start(Worker::Apply));
    }

    /// With several entries under way, the time that a wake-up takes lets batches form.
    fn start(&self, worker: Worker) -> Start {
        let (core, applied) = (&self.core, self.shared.applied.load(Ordering::Relaxed));
        // Durable entries are no work until their commit is known.
        let done = match worker {
            Worker::Log if core.committed() <= applied => core.persisted().max(applied),
            _ => applied,
        };
        let is_lone = core.last_index() <= done + 1;
        match is_lone && takes_inline(&self.shared) {
            true => Start::Inline,
            false => Start::Wake,
        }
    }

    pub(crate) fn execute_all(&mut self) -> Result<(), Fault> {
        while let Some(effects) = self
            .core
            .poll_without_abandoned(&*self.shared.options.is_abandoned)
        {
            if self.shared.has_failed() {
                return Ok(());
            }
            self.execute(effects)?;
        }
        self.publish_log_durable();
        while let Some(read) = self.core.next_backlog_read() {
            self.shared.read_jobs.push(read);
        }
        Ok(())
    }

    /// Tells the applier how far the state may become durable, and wakes it if it holds writes.
    fn publish_log_durable(&self) {
        let durable = self.core.log_durable();
        let before = self.shared.log_durable.swap(durable, Ordering::AcqRel);
        if before < durable.min(self.handed_out) {
            self.queue_apply(ApplyJob::LogDurable);
        }
    }

    fn execute(&mut self, effects: Effects) -> Result<(), Fault> {
        let shared = self.shared.clone();
        let observer = &*shared.options.observer;
        if let Some(change) = effects.role {
            // A handover explains the change, and the member that has handed over may stop before its next tick.
            self.publish_health();
            shared.announce(change);
            self.publish_status();
        }

        // Before the messages: a follower could confirm a revocation while this leader still renews the lease.
        if !effects.committed.is_empty() {
            observer.handed_out(&effects.committed);
        }
        self.core.take_granted().for_each(|entry| observer.granted(entry));
        shared.granted.store(self.core.granted(), Ordering::Release);
        let committed = self.core.committed();
        if shared.committed.swap(committed, Ordering::AcqRel) != committed {
            observer.committed(committed);
        }

        support::failpoint::point!(if self.core.status().role == crate::Role::Leader => "raftBeforeLeaderSend", "raftBeforeFollowerSend");
        self.send(effects.messages, effects.snapshots)?;

        support::failpoint::point!("raftAfterSend");
        if let Some(write) = effects
            .write
            .and_then(|write| self.defer_commit_only_write(write))
        {
            let files = write
                .snapshot
                .as_ref()
                .and_then(|install| self.snapshot_dirs.remove(&install.files));
            self.queue_write(WriteJob::Write(write, files));
        }
        self.publish_log_durable();
        if let Some(install) = effects.install {
            self.queue_apply(ApplyJob::Install(install));
        }
        support::failpoint::point!("raftBeforeCommitted");
        if let Some(last) = effects.committed.last() {
            self.handed_out = last.index;
            self.queue_apply(ApplyJob::Entries(effects.committed));
        }

        for (id, outcome) in effects.reads {
            self.complete_reads(id, outcome);
        }
        for (id, outcome) in effects.transfers {
            if let Some(waiter) = self.transfer_waiters.remove(&id) {
                waiter.complete(outcome);
            }
        }

        if effects.make_snapshot {
            self.queue_apply(ApplyJob::Checkpoint);
        }
        for token in effects.drop_snapshots {
            if let Some(checkpoint) = self.checkpoints.remove(&token) {
                self.queue_apply(ApplyJob::DropCheckpoint(checkpoint));
            }
        }
        for files in effects.rejected_snapshot_files {
            if let Some(files) = self.snapshot_dirs.remove(&files) {
                self.queue_apply(ApplyJob::Discard(files));
            }
        }
        if let Some(marker) = effects.snapshot_marker {
            self.queue_write(WriteJob::SaveSnapshotMarker(marker));
            self.release_log();
        }

        let (proposed, failed) = (effects.proposed, effects.failed);
        if proposed.proposals + failed.proposals > 0 {
            shared.events.release_proposals(proposed);
            let waiting = shared.events.release_proposals(failed);
            observer.proposals_waiting(waiting);
            if proposed.proposals > 0 {
                observer.proposed(proposed.proposals);
            }
            if failed.proposals > 0 {
                observer.proposals_failed(failed.proposals);
            }
        }
        Ok(())
    }

    fn send(&mut self, messages: Vec<PeerMessage>, snapshots: Vec<(PeerMessage, u64)>) -> Result<(), Fault> {
        let mut messages_by_peer: BTreeMap<u64, Vec<Bytes>> = BTreeMap::new();
        for message in messages {
            messages_by_peer
                .entry(message.to())
                .or_default()
                .push(message.encode());
        }
        messages_by_peer
            .into_iter()
            .for_each(|(to, messages)| self.transport.send(to, messages));
        for (message, token) in snapshots {
            match self.checkpoints.get(&token) {
                Some(checkpoint) => {
                    let (checkpoint, alive) = checkpoint.sending();
                    self.snapshots_in_flight.insert(message.to(), alive);
                    self.transport
                        .send_snapshot(message.to(), message.encode(), checkpoint);
                }
                None => self.handle_event(Event::SnapshotSent {
                    to: message.to(),
                    ok: false,
                })?,
            }
        }
        Ok(())
    }

    /// Completes the reads of one round, or passes them to the applier if their index is not applied yet.
    fn complete_reads(&mut self, id: u64, outcome: Result<u64, ReadError>) {
        let shared = &self.shared;
        let mut waiters = self.read_waiters.remove(&id).unwrap_or_default();
        shared
            .options
            .observer
            .reads_confirmed(waiters.len(), outcome.is_ok());
        if let Ok(index) = outcome
            && index > shared.applied.load(Ordering::Acquire)
        {
            let confirmed = waiters.extract_if(.., |waiter| !waiter.needs_state).collect();
            let waiting = std::mem::replace(&mut waiters, confirmed);
            if !waiting.is_empty() {
                self.queue_apply(ApplyJob::Reads(index, waiting));
            }
        }
        if !waiters.is_empty() {
            shared.events.release_reads(waiters.len());
            waiters.into_iter().for_each(|waiter| waiter.complete(outcome));
        }
    }
}

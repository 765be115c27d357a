//! Queue of everything that the raft loop has to process. One lock is taken once per call and once per turn of the
//! loop, so a turn gets all queued events as one batch. Adding an event wakes no thread: see `Shared::run_if_idle`.

use std::mem;
use std::path::PathBuf;
use std::time::Instant;

use bytes::Bytes;

use super::sync::{Condvar, Mutex};
use super::waiter::{ReadWaiter, TransferWaiter};
use crate::consensus::{AppliedChange, Backlog, Event, ProposalStats};
use crate::{PeerMessage, ProposeError, StepError, TransferError};

/// Maximum number of queued messages and of their payload bytes. To raft, a full queue is a lossy network.
const MESSAGES_MAX: usize = 65_536;
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// Maximum number of queued reports and commands.
const EVENTS_MAX: usize = 4096;

/// Limits for queued requests.
pub(crate) struct QueueLimits {
    pub(crate) proposals: usize,
    pub(crate) proposal_bytes: usize,
    pub(crate) reads: usize,
}

pub(crate) struct EventQueue {
    pending: Mutex<EventBatch>,
    wake: Condvar,
    limits: QueueLimits,
}

/// Events that were queued since the last turn.
#[derive(Default)]
pub(crate) struct EventBatch {
    pub(crate) proposals: Vec<Bytes>,
    pub(crate) messages: Vec<(PeerMessage, Option<PathBuf>)>,
    message_bytes: usize,
    pub(crate) reads: Vec<ReadWaiter>,
    pub(crate) transfers: Vec<(u64, TransferWaiter)>,
    pub(crate) persisted: u64,
    pub(crate) applied: u64,
    pub(crate) changes: Vec<AppliedChange>,
    pub(crate) durable: u64,
    pub(crate) events: Vec<Event>,
    /// Entries of the backlog, and the index from which they were read. There is one read at a time.
    pub(crate) backlog: Option<(u64, wal::Result<Vec<wal::Entry>>)>,
    /// Terms of the entries before the backlog, and the index up to which they were read.
    pub(crate) terms: Option<(u64, Option<Backlog>)>,
    /// Members whose process seems to be gone.
    pub(crate) down: Vec<u64>,
    /// Fail the requests that wait for a leader.
    pub(crate) withdraws_waiting: bool,
    /// Proposals between their arrival here and their release by the core.
    pending_proposals: ProposalStats,
    /// Reads between their arrival here and their completion.
    pending_reads: usize,
    /// The raft loop cannot make progress before more entries are applied.
    waits_for_applied: bool,
    /// See [`EventQueue::end_wait_at`].
    alarm: Option<Instant>,
    closed: bool,
}

impl EventQueue {
    pub(crate) fn new(limits: QueueLimits) -> Self {
        Self {
            pending: Mutex::default(),
            wake: Condvar::new(),
            limits,
        }
    }

    pub(crate) fn propose(&self, proposals: Vec<Bytes>) -> Result<(), ProposeError> {
        let bytes: usize = proposals.iter().map(Bytes::len).sum();
        let mut batch = self.pending.lock();
        if batch.closed {
            return Err(ProposeError::Stopped);
        }
        let ProposalStats {
            proposals: count,
            bytes: pending_bytes,
        } = batch.pending_proposals;
        let full = count + proposals.len() > self.limits.proposals
            || pending_bytes + bytes > self.limits.proposal_bytes;
        // A batch larger than the limits is accepted when nothing else is pending; otherwise it would never get in.
        if full && count > 0 {
            return Err(ProposeError::Overloaded);
        }
        batch.pending_proposals.proposals += proposals.len();
        batch.pending_proposals.bytes += bytes;
        batch.proposals.extend(proposals);
        Ok(())
    }

    /// Releases proposals that the core has processed or dropped. Returns how many are still pending.
    pub(crate) fn release_proposals(&self, released: ProposalStats) -> usize {
        let mut batch = self.pending.lock();
        batch.pending_proposals.proposals = batch
            .pending_proposals
            .proposals
            .saturating_sub(released.proposals);
        batch.pending_proposals.bytes = batch.pending_proposals.bytes.saturating_sub(released.bytes);
        batch.pending_proposals.proposals
    }

    /// Adds messages. One that announces a snapshot comes with the directory of its files.
    pub(crate) fn messages(&self, messages: Vec<(PeerMessage, Option<PathBuf>)>) -> Result<(), StepError> {
        let size = |(message, _): &(PeerMessage, _)| message.payload_bytes();
        let bytes: usize = messages.iter().map(size).sum();
        let mut batch = self.pending.lock();
        if batch.closed {
            return Err(StepError::Stopped);
        }
        if batch.messages.len() + messages.len() > MESSAGES_MAX
            || batch.message_bytes + bytes > MESSAGE_BYTES_MAX
        {
            return Err(StepError::Overloaded);
        }
        batch.message_bytes += bytes;
        batch.messages.extend(messages);
        Ok(())
    }

    /// Adds a read, or fails it if the queue is full or closed.
    pub(crate) fn read(&self, waiter: ReadWaiter) {
        let mut batch = self.pending.lock();
        if batch.closed {
            drop(batch);
            drop(waiter);
        } else if batch.pending_reads >= self.limits.reads {
            drop(batch);
            waiter.complete(Err(crate::ReadError::Overloaded));
        } else {
            batch.pending_reads += 1;
            batch.reads.push(waiter);
        }
    }

    /// Releases reads that were completed.
    pub(crate) fn release_reads(&self, count: usize) {
        let mut batch = self.pending.lock();
        batch.pending_reads = batch.pending_reads.saturating_sub(count);
    }

    /// Adds a transfer, or fails it if the queue is full or closed. Callbacks run without the lock: they may call the
    /// engine.
    pub(crate) fn transfer(&self, to: u64, waiter: TransferWaiter) {
        let mut batch = self.pending.lock();
        if batch.closed {
            drop(batch);
            drop(waiter);
        } else if batch.transfers.len() >= EVENTS_MAX {
            drop(batch);
            waiter.complete(Err(TransferError::Overloaded));
        } else {
            batch.transfers.push((to, waiter));
        }
    }

    /// Adds a report or command.
    pub(crate) fn event(&self, event: Event) -> Result<(), ProposeError> {
        let mut batch = self.pending.lock();
        if batch.closed {
            return Err(ProposeError::Stopped);
        }
        if batch.events.len() >= EVENTS_MAX {
            return Err(ProposeError::Overloaded);
        }
        batch.events.push(event);
        Ok(())
    }

    /// Adds the outcome of a checkpoint. Exempt from the limit, because there is at most one at a time.
    pub(crate) fn checkpoint(&self, event: Event) {
        self.update(|batch| batch.events.push(event));
    }

    pub(crate) fn persisted(&self, number: u64) {
        self.update(|batch| batch.persisted = batch.persisted.max(number));
    }

    /// Records that entries were applied. This triggers a turn only if the loop waits for it or if a configuration
    /// change was applied. Otherwise the next turn picks it up.
    pub(crate) fn applied(&self, index: u64, change: Option<AppliedChange>) {
        self.update(|batch| {
            batch.applied = index;
            batch.changes.extend(change);
        });
    }

    pub(crate) fn durable(&self, index: u64) {
        self.update(|batch| batch.durable = batch.durable.max(index));
    }

    pub(crate) fn down(&self, id: u64) {
        self.update(|batch| {
            if batch.down.len() < EVENTS_MAX {
                batch.down.push(id);
            }
        });
    }

    pub(crate) fn backlog_read(&self, from: u64, entries: wal::Result<Vec<wal::Entry>>) {
        self.update(|batch| batch.backlog = Some((from, entries)));
    }

    pub(crate) fn terms_read(&self, last: u64, earlier: Option<Backlog>) {
        self.update(|batch| batch.terms = Some((last, earlier)));
    }

    /// Asks the raft loop to fail the requests that wait for a leader.
    pub(crate) fn withdraw_waiting(&self) {
        self.update(|batch| batch.withdraws_waiting = true);
    }

    /// Closes the queue. Pending events are dropped, which fails the requests among them with `Stopped`.
    pub(crate) fn close(&self) {
        let dropped = {
            let mut batch = self.pending.lock();
            mem::replace(
                &mut *batch,
                EventBatch {
                    closed: true,
                    ..EventBatch::default()
                },
            )
        };
        #[cfg(feature = "shuttle")]
        if super::sync::seeded_bugs::is(super::sync::seeded_bugs::SeededBug::CloseWithoutNotify) {
            return;
        }
        self.wake.notify_all();
        drop(dropped);
    }

    /// Blocks until the given time. Returns `false` once the queue is closed.
    pub(crate) fn wait_until(&self, mut until: Instant) -> bool {
        let mut batch = self.pending.lock();
        while !batch.closed {
            until = batch.alarm.take().map_or(until, |alarm| alarm.min(until));
            if self.wake.wait_until(&mut batch, until).timed_out() {
                break;
            }
        }
        !batch.closed
    }

    /// Ends the present or the next wait at this time at the latest.
    pub(crate) fn end_wait_at(&self, alarm: Instant) {
        self.update(|batch| batch.alarm = Some(alarm));
        self.wake.notify_all();
    }

    /// Sets whether the raft loop needs a turn as soon as more entries are applied.
    pub(crate) fn set_waits_for_applied(&self, wanted: bool) {
        self.pending.lock().waits_for_applied = wanted;
    }

    /// Returns whether an event is queued that must not wait for the next tick.
    pub(crate) fn needs_turn(&self) -> bool {
        let batch = self.pending.lock();
        !batch.closed && batch.is_urgent()
    }

    /// Takes the queued events; `None` once the queue is closed.
    pub(crate) fn try_take(&self) -> Option<EventBatch> {
        self.pending.lock().take()
    }

    /// Returns whether a turn is needed before the next tick.
    pub(crate) fn has_events(&self) -> bool {
        let batch = self.pending.lock();
        batch.closed || !batch.is_empty()
    }

    fn update(&self, change: impl FnOnce(&mut EventBatch)) {
        let mut batch = self.pending.lock();
        if !batch.closed {
            change(&mut batch);
        }
    }
}

impl EventBatch {
    /// Takes all events. The counters, `waits_for_applied` and the alarm stay.
    fn take(&mut self) -> Option<EventBatch> {
        if self.closed {
            return None;
        }
        let remaining = EventBatch {
            pending_proposals: self.pending_proposals,
            pending_reads: self.pending_reads,
            waits_for_applied: self.waits_for_applied,
            alarm: self.alarm,
            ..EventBatch::default()
        };
        Some(mem::replace(self, remaining))
    }

    fn is_empty(&self) -> bool {
        !self.is_urgent() && self.applied == 0
    }

    fn is_urgent(&self) -> bool {
        !self.proposals.is_empty()
            || !self.messages.is_empty()
            || !self.reads.is_empty()
            || !self.transfers.is_empty()
            || !self.changes.is_empty()
            || !self.events.is_empty()
            || !self.down.is_empty()
            || self.withdraws_waiting
            || self.backlog.is_some()
            || self.terms.is_some()
            || self.persisted > 0
            || self.durable > 0
            || (self.waits_for_applied && self.applied > 0)
    }
}

#[cfg(all(test, not(feature = "shuttle")))]
mod tests {
    use super::*;
    use std::sync::{Arc, mpsc};

    /// A callback may call the engine, which takes the queue's lock.
    #[test]
    fn transfer_to_full_queue_fails_without_holding_the_lock() {
        let queue = Arc::new(EventQueue::new(QueueLimits {
            proposals: 1,
            proposal_bytes: 1,
            reads: 1,
        }));
        for _ in 0..EVENTS_MAX {
            queue.transfer(2, TransferWaiter::new(Box::new(|_| {})));
        }
        let (send, receive) = mpsc::channel();
        let locked = queue.clone();
        let callback = move |outcome| {
            let _ = send.send((outcome, locked.pending.try_lock().is_none()));
        };
        queue.transfer(2, TransferWaiter::new(Box::new(callback)));
        assert_eq!(receive.try_recv(), Ok((Err(TransferError::Overloaded), false)));
    }
}

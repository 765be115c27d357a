//! State shared by an engine's threads and its handles.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::event_queue::{EventBatch, EventQueue, QueueLimits};
use super::raft_loop::RaftLoop;
use super::stopwatch::Stopwatch;
use super::sync::Mutex;
use super::sync::thread::{self, JoinHandle};
use super::workers::jobs::{ApplyJob, WriteJob};
use super::workers::queue::Queue;
use super::workers::{self, Workers};
use crate::consensus::BacklogRead;
use crate::{Fault, Health, LeaderChange, Options, Status};

pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) events: EventQueue,
    pub(crate) write_jobs: Queue<WriteJob>,
    pub(crate) apply_jobs: Queue<ApplyJob>,
    /// Entries to read from the log on disk.
    pub(crate) read_jobs: Queue<BacklogRead>,
    /// Empty without threads.
    pub(crate) workers: OnceLock<Workers>,
    /// Index up to which the state may become durable.
    pub(crate) log_durable: AtomicU64,
    pub(crate) term: AtomicU64,
    pub(crate) leader: AtomicU64,
    pub(crate) committed: AtomicU64,
    pub(crate) granted: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// Ticks for which the oldest committed entry has waited for the state machine, as of the last tick.
    pub(crate) apply_delay: AtomicU64,
    pub(crate) log_time: Stopwatch,
    pub(crate) apply_time: Stopwatch,
    /// As of the last tick.
    pub(crate) health: Mutex<Health>,
    pub(crate) priority: AtomicU16,
    pub(crate) may_hand_over: AtomicBool,
    pub(crate) defers_elections: AtomicBool,
    pub(crate) saves_round_trips: AtomicBool,
    /// Index up to which followers get no entries.
    pub(crate) released: AtomicU64,
    /// The callers that want messages from peers to be dropped.
    pub(crate) holds: AtomicU64,
    /// The encoded configuration change with which lost entries are given up.
    pub(crate) record_of_loss: Mutex<Option<bytes::Bytes>>,
    pub(crate) last_term: AtomicU64,
    pub(crate) status: Mutex<Status>,
    /// The raft loop. The thread that holds the lock runs it. `None` before the start, after the end, and without
    /// threads.
    pub(crate) raft_loop: Mutex<Option<RaftLoop>>,
    failed: AtomicBool,
    pub(crate) threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Shared {
    pub(crate) fn new(options: Options, status: Status) -> Self {
        let limits = QueueLimits {
            proposals: options.tuning.proposals_waiting_max,
            proposal_bytes: options.tuning.proposals_waiting_bytes_max,
            reads: options.tuning.reads_waiting_max,
        };
        Self {
            events: EventQueue::new(limits),
            write_jobs: Queue::default(),
            apply_jobs: Queue::default(),
            read_jobs: Queue::default(),
            workers: OnceLock::new(),
            log_durable: AtomicU64::new(status.applied),
            term: AtomicU64::new(status.term),
            leader: AtomicU64::new(0),
            committed: AtomicU64::new(status.committed),
            granted: AtomicU64::new(0),
            applied: AtomicU64::new(status.applied),
            apply_delay: AtomicU64::new(0),
            log_time: Stopwatch::default(),
            apply_time: Stopwatch::default(),
            health: Mutex::default(),
            priority: AtomicU16::new(options.tuning.leader_priority),
            may_hand_over: AtomicBool::new(options.tuning.auto_handover),
            defers_elections: AtomicBool::new(false),
            saves_round_trips: AtomicBool::new(options.tuning.one_round_trip),
            released: AtomicU64::new(0),
            holds: AtomicU64::new(0),
            record_of_loss: Mutex::new(None),
            last_term: AtomicU64::new(0),
            status: Mutex::new(status),
            raft_loop: Mutex::new(None),
            failed: AtomicBool::new(false),
            threads: Mutex::default(),
            options,
        }
    }

    /// Starts one of the engine's threads.
    pub(crate) fn spawn(
        self: &Arc<Self>,
        name: &str,
        body: impl FnOnce(&Arc<Self>) -> Result<(), Fault> + Send + 'static,
    ) -> std::io::Result<()> {
        let shared = self.clone();
        let thread = thread::Builder::new()
            .name(name.to_string())
            .spawn(move || shared.run_guarded(|| body(&shared)))?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// Runs a part of the engine. A fault or panic in it stops the whole engine.
    pub(crate) fn run_guarded(&self, body: impl FnOnce() -> Result<(), Fault>) {
        match catch_unwind(AssertUnwindSafe(body)) {
            Ok(Ok(())) => {}
            Ok(Err(fault)) => self.fail(fault),
            Err(panic) => self.fail(Fault::Internal(panic_message(&*panic))),
        }
    }

    /// Call after pushing to the event queue. Runs the raft loop on the calling thread, unless another thread is
    /// running it; that thread then picks up the new events before it returns. A turn takes microseconds and never
    /// blocks, so this is cheaper than waking a dedicated thread.
    pub(crate) fn run_if_idle(&self) {
        let mut is_first = true;
        run_until_drained(&self.events, &self.raft_loop, |raft, batch| {
            // Other threads can keep this one here for any number of turns.
            if !std::mem::take(&mut is_first) {
                workers::wake_for_collected();
            }
            self.run_guarded(|| raft.turn(batch))
        });
    }

    /// Returns the time of the engine's clock.
    pub(crate) fn now(&self) -> Instant {
        (self.options.clock)()
    }

    /// Stops the engine at once. After this it sends, writes, applies and acknowledges nothing, except for operations
    /// that are already running.
    pub(crate) fn fail(&self, fault: Fault) {
        if self.failed.swap(true, Ordering::SeqCst) {
            return;
        }
        self.events.close();
        self.write_jobs.close_and_drain();
        self.apply_jobs.close_and_drain();
        self.read_jobs.close_and_drain();
        workers::close(self);
        (self.options.on_fault)(fault);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::SeqCst)
    }

    /// Publishes a change of role, term or leader.
    pub(crate) fn announce(&self, change: LeaderChange) {
        self.term.store(change.term, Ordering::Release);
        self.leader.store(change.leader, Ordering::Release);
        self.options.observer.leader_changed(&change);
    }
}

/// Runs the loop in `runner` on this thread until no urgent events are left, or until another thread holds the lock.
/// That thread checks the event queue again after it has released the lock, so no event is missed.
pub(crate) fn run_until_drained<L>(
    events: &EventQueue,
    runner: &Mutex<Option<L>>,
    mut turn: impl FnMut(&mut L, EventBatch),
) {
    while events.needs_turn() {
        let Some(mut guard) = runner.try_lock() else {
            return;
        };
        let Some(runner) = guard.as_mut() else { return };
        let Some(batch) = events.try_take() else {
            return;
        };
        turn(runner, batch);
        #[cfg(feature = "shuttle")]
        if super::sync::seeded_bugs::is(super::sync::seeded_bugs::SeededBug::SkipsRecheck) {
            return;
        }
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| text.to_string());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("panic: {}", text.unwrap_or_default())
}

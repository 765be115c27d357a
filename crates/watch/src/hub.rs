//! Public interface of the hub, and its locks.
//!
//! Lock order: the passes (only the driver takes them), then the state, then the queue of a stream. Wakers are
//! called without any of these locks, because they may run foreign code.

use crate::catch_up::Passes;
use crate::state::State;
use crate::state::progress::Occasion;
use crate::stats::EventCounters;
use crate::stream::queue::Queue;
use crate::sync::Mutex;
use crate::{Error, Options, QueueMemory, Stats, StreamOptions, WatchReceiver, WatchSender};
use mvcc::{LargeRevision, Read, RevisionChanges, Store};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Waker;
use std::time::Duration;

/// Delivers changes to watchers. Cheap to clone; all clones refer to the same hub.
#[derive(Clone)]
pub struct Hub {
    pub(crate) shared: Arc<Shared>,
}

pub(crate) struct Shared {
    state: Mutex<State>,
    pub(crate) passes: Mutex<Passes>,
    /// Streams whose queue has room again for blocked watchers.
    unblocked_streams: Mutex<Vec<u64>>,
    driver: Mutex<Option<Waker>>,
    pub(crate) counters: Arc<EventCounters>,
    pub(crate) options: Options,
}

impl Hub {
    /// Creates a hub at the newest revision of `store`.
    pub fn new(store: Store, options: Options) -> Hub {
        Hub {
            shared: Arc::new(Shared {
                state: Mutex::new(State::new(store, &options)),
                passes: Mutex::new(Passes::default()),
                unblocked_streams: Mutex::new(Vec::new()),
                driver: Mutex::new(None),
                counters: Arc::new(EventCounters::default()),
                options,
            }),
        }
    }

    /// Returns a live counter of the watchers' memory beyond three quarters of [`Options::watcher_bytes_max`], which
    /// others must do without.
    #[doc(hidden)]
    pub fn excess_watcher_bytes(&self) -> Arc<AtomicUsize> {
        self.shared
            .with_state(|state, _| Arc::clone(&state.watchers.excess))
    }

    /// Delivers the changes of a commit, in revision order. The store must show these revisions already. Call this
    /// before responding to the writer, which could otherwise miss its own change on a watch that it opens next.
    ///
    /// Called by the apply thread. The cost depends on the number of watchers of the changed keys. It does no I/O, and
    /// waits only for the hub's lock, which is held briefly.
    pub fn publish(&self, changes: Vec<Arc<RevisionChanges>>) {
        if changes.is_empty() {
            return;
        }
        self.shared.update(|state, wakers| {
            for changes in changes {
                state.publish(changes, wakers);
            }
        });
    }

    /// Delivers the revision that a commit has left out of its changes. Call after [`Hub::publish`].
    #[doc(hidden)]
    pub fn publish_large(&self, revision: LargeRevision) {
        self.shared.update(|state, _| state.publish_large(revision));
    }

    /// Does the work that is due: advances unsynced watchers by one step, and reports progress. Reads from disk, so
    /// call it from a thread that may block. Concurrent calls are harmless but useless.
    ///
    /// `now` is the time since any fixed moment. Returns when to call again; this is `now` while unsynced watchers
    /// remain, and `None` if nothing is scheduled. The waker of [`Hub::set_waker`] may request an earlier call.
    pub fn tick(&self, now: Duration) -> Result<Option<Duration>, Error> {
        let unblocked_streams = std::mem::take(&mut *self.shared.unblocked_streams.lock());
        for stream in unblocked_streams {
            self.shared
                .for_each_watcher(|state, _, from| state.resume(stream, from));
        }
        let (due, next_report, has_closed) = self.shared.with_state(|state, _| {
            let mut due = Vec::from_iter(
                state
                    .progress_timer
                    .take_due(now)
                    .into_iter()
                    .map(|stream| (stream, Occasion::Interval)),
            );
            // The store can be a moment ahead of the hub, whose revision the reports have.
            let compacted = state.store.view().compacted().min(state.revision);
            let overtaken = state.progress_timer.take_compacted(compacted);
            due.extend(overtaken.into_iter().map(|stream| (stream, Occasion::Compaction)));
            (due, state.progress_timer.next(), state.remove_closed())
        });
        for (stream, occasion) in due {
            let report =
                |state: &mut State, wakers: &mut _, from| state.report_idle(stream, occasion, from, wakers);
            self.shared.for_each_watcher(report);
        }
        let has_more = self.shared.catch_up()? || has_closed;
        let next_release = self.shared.with_state(|state, _| state.held_views.tick(now));
        let (next_shrink, _evicted) = self
            .shared
            .with_state(|state, _| state.ring.shrink(now, state.has_lag()));
        Ok([has_more.then_some(now), next_report, next_release, next_shrink]
            .into_iter()
            .flatten()
            .min())
    }

    /// Lets the store free its compacted rows, although slow clients are still reading a large revision. If that revision is
    /// compacted, their streams end.
    pub fn release_views(&self) {
        self.shared.with_state(|state, _| state.held_views.release_all());
    }

    /// Sets the waker of the driver, the thread that calls [`Hub::tick`]. It is called when there is work to do.
    pub fn set_waker(&self, waker: Waker) {
        *self.shared.driver.lock() = Some(waker);
        self.shared.wake_driver();
    }

    /// Wakes the driver for a reason outside the hub.
    pub fn wake_driver(&self) {
        self.shared.wake_driver();
    }

    /// Wakes the receivers of all streams, to check something outside the hub.
    pub fn wake_streams(&self) {
        self.shared.with_state(|state, wakers| {
            for stream in state.streams.values() {
                stream.queue.wake(wakers);
            }
        });
    }

    /// Returns whether any stream is open. Takes no lock.
    pub fn has_streams(&self) -> bool {
        self.shared.counters.streams.load(Ordering::Relaxed) > 0
    }

    /// Opens a stream.
    pub fn open(&self, options: StreamOptions) -> (WatchSender, WatchReceiver) {
        self.open_charged(options, None)
    }

    /// Opens a stream whose queue is charged to `memory`. Read it with [`WatchReceiver::poll_delivery`].
    #[doc(hidden)]
    pub fn open_charged(
        &self,
        options: StreamOptions,
        memory: Option<Arc<dyn QueueMemory>>,
    ) -> (WatchSender, WatchReceiver) {
        let queue = Arc::new(Queue::new(
            self.shared.options.queue_responses_max,
            self.shared.options.queue_bytes_max,
            self.shared.options.reserve_bytes > 0,
            self.shared.counters.clone(),
            memory,
        ));
        let stream = self.shared.with_state(|state, _| state.open(queue.clone()));
        let sender = WatchSender {
            shared: self.shared.clone(),
            stream,
            queue: queue.clone(),
        };
        let receiver = WatchReceiver {
            shared: self.shared.clone(),
            stream,
            queue,
            fragment_bytes: options.fragment_bytes,
            pieces: VecDeque::new(),
        };
        (sender, receiver)
    }

    /// Updates the hub after a snapshot from the leader has replaced the store. Synced watchers read the revisions they
    /// missed from the history, or are canceled if changes of their keys are compacted.
    pub fn on_snapshot_installed(&self) {
        self.shared.update(|state, wakers| {
            state.cancel_lost(wakers);
            let revision = state.store.view().revision();
            state.skip_to_revision(revision);
        });
    }

    /// Closes all streams.
    pub fn close(&self) {
        self.shared.update(|state, wakers| {
            let streams: Vec<u64> = state.streams.keys().copied().collect();
            for stream in streams {
                drop(state.close(stream, wakers));
            }
        });
    }

    /// Checks the invariants of the hub's state. Takes time proportional to the number of watchers. For tests.
    ///
    /// # Panics
    ///
    /// Panics if one is violated.
    pub fn check_invariants(&self) {
        self.shared.with_state(|state, _| state.check_invariants());
    }

    /// Returns how many revisions have been read from the store for watchers that the ring could not serve.
    #[doc(hidden)]
    pub fn history_revisions(&self) -> u64 {
        self.shared.counters.history_revisions.load(Ordering::Relaxed)
    }

    /// Returns the hub's statistics.
    pub fn stats(&self) -> Stats {
        Stats {
            events: self.shared.counters.dequeued_total(),
            pending_events: self.shared.counters.pending(),
            ..self.shared.state.lock().stats()
        }
    }
}

impl Shared {
    /// Updates the state, then wakes the affected tasks, and the driver if it has work to do.
    pub(crate) fn update<T>(&self, update: impl FnOnce(&mut State, &mut Vec<Waker>) -> T) -> T {
        let mut wakers = Vec::new();
        let (result, has_work) = {
            let mut state = self.state.lock();
            let result = update(&mut state, &mut wakers);
            (
                result,
                state.has_waiting()
                    || state.has_closed()
                    || state.ring.has_grown()
                    || state.progress_timer.has_unscheduled(),
            )
        };
        if has_work {
            self.wake_driver();
        }
        wakers.into_iter().for_each(Waker::wake);
        result
    }

    /// Like [`Shared::update`], but does not wake the driver. Used by the driver itself.
    pub(crate) fn with_state<T>(&self, update: impl FnOnce(&mut State, &mut Vec<Waker>) -> T) -> T {
        let mut wakers = Vec::new();
        let result = update(&mut self.state.lock(), &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
        result
    }

    /// Calls `step` with the watch id to begin with until it returns none. Releases the lock between the steps, because a
    /// stream can have a million watchers.
    fn for_each_watcher(&self, mut step: impl FnMut(&mut State, &mut Vec<Waker>, i64) -> Option<i64>) {
        let mut from = Some(i64::MIN);
        while let Some(watch_id) = from {
            from = self.with_state(|state, wakers| step(state, wakers, watch_id));
        }
    }

    /// Records that the queue of a stream has room again.
    pub(crate) fn has_room(&self, stream: u64) {
        self.unblocked_streams.lock().push(stream);
        self.wake_driver();
    }

    fn wake_driver(&self) {
        if let Some(driver) = &*self.driver.lock() {
            driver.wake_by_ref();
        }
    }
}

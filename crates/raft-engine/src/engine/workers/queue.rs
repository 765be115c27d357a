//! A queue between two engine threads. The reader takes all queued items at once.

use std::mem;

use crate::engine::sync::{Condvar, Mutex};

/// Unbounded itself: everything that passes through was already counted against the limits in `consensus` and
/// `event_queue`.
pub(crate) struct Queue<T> {
    state: Mutex<State<T>>,
    wake: Condvar,
}

struct State<T> {
    items: Vec<T>,
    /// No more items are accepted.
    closed: bool,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            state: Mutex::new(State {
                items: Vec::new(),
                closed: false,
            }),
            wake: Condvar::new(),
        }
    }
}

impl<T> Queue<T> {
    /// Adds an item, or drops it if the queue is closed.
    pub(crate) fn push(&self, item: T) {
        let mut state = self.state.lock();
        if !state.closed {
            state.items.push(item);
            self.wake.notify_one();
        }
    }

    /// Blocks until there are items and takes all of them. Returns `None` once the queue is closed and empty.
    pub(crate) fn take(&self) -> Option<Vec<T>> {
        let mut state = self.state.lock();
        while state.items.is_empty() && !state.closed {
            #[cfg(feature = "shuttle")]
            if crate::engine::sync::seeded_bugs::is(
                crate::engine::sync::seeded_bugs::SeededBug::UnlocksBeforeWait,
            ) {
                drop(state);
                state = self.state.lock();
            }
            self.wake.wait(&mut state);
        }
        let items = mem::take(&mut state.items);
        (!items.is_empty()).then_some(items)
    }

    /// Takes all queued items without blocking.
    pub(crate) fn try_take(&self) -> Vec<T> {
        mem::take(&mut self.state.lock().items)
    }

    /// Returns whether the queue is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.state.lock().items.is_empty()
    }

    /// Closes the queue. Queued items can still be taken.
    pub(crate) fn close(&self) {
        self.state.lock().closed = true;
        self.wake.notify_all();
    }

    /// Closes the queue and drops the queued items.
    pub(crate) fn close_and_drain(&self) {
        let items = {
            let mut state = self.state.lock();
            state.closed = true;
            mem::take(&mut state.items)
        };
        self.wake.notify_all();
        drop(items);
    }
}

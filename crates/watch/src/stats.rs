//! Counters behind etcd's `etcd_debugging_mvcc_*` watch metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Statistics of the hub.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stats {
    /// Open streams (`watch_stream_total`).
    pub streams: u64,
    /// Watchers (`watcher_total`).
    pub watchers: u64,
    /// Watchers that are not synced (`slow_watcher_total`).
    pub slow_watchers: u64,
    /// Events sent to streams so far (`events_total`).
    pub events: u64,
    /// Events queued on streams (`pending_events_total`).
    pub pending_events: u64,
}

/// Counters that are updated without the hub's lock.
#[derive(Default)]
pub(crate) struct EventCounters {
    dequeued: AtomicU64,
    queued: AtomicU64,
    /// Open streams.
    pub(crate) streams: AtomicU64,
    pub(crate) history_revisions: AtomicU64,
}

impl EventCounters {
    pub(crate) fn queued(&self, events: usize) {
        self.queued.fetch_add(events as u64, Ordering::Relaxed);
    }

    pub(crate) fn dequeued(&self, events: usize) {
        self.dequeued.fetch_add(events as u64, Ordering::Relaxed);
    }

    /// Removes the events of a closed stream, which are neither queued nor sent.
    pub(crate) fn dropped(&self, events: usize) {
        self.queued.fetch_sub(events as u64, Ordering::Relaxed);
    }

    pub(crate) fn dequeued_total(&self) -> u64 {
        self.dequeued.load(Ordering::Relaxed)
    }

    pub(crate) fn pending(&self) -> u64 {
        let dequeued = self.dequeued.load(Ordering::Relaxed);
        self.queued.load(Ordering::Relaxed).saturating_sub(dequeued)
    }
}

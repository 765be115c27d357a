//! The state behind [`crate::Store::live_and_history_size`].

use crate::Sizes;
use std::sync::atomic::{AtomicU64, Ordering};

/// Accounted size of the live keys.
#[derive(Clone, Copy, Default)]
pub(crate) struct LiveSize {
    /// The size when the backend was loaded, once it is measured.
    pub(crate) initial: Option<i64>,
    /// What the commits have added since.
    pub(crate) change: i64,
}

/// The split as of the last commit, for readers that must not wait for the writer.
#[derive(Default)]
pub(crate) struct PublishedSplit {
    /// Includes the size of an empty store, so zero means unknown.
    live: AtomicU64,
    history: AtomicU64,
}

impl PublishedSplit {
    pub(crate) fn get(&self) -> Option<(u64, u64)> {
        let live = self.live.load(Ordering::Acquire);
        (live > 0).then(|| (live, self.history.load(Ordering::Relaxed)))
    }

    pub(crate) fn set(&self, live: LiveSize, in_use: u64) {
        let live = live.initial.map(|initial| (initial + live.change).max(0) as u64);
        let history = live.map_or(0, |live| in_use.saturating_sub(live));
        self.history.store(history, Ordering::Relaxed);
        let live = live.map_or(0, |live| Sizes::new(0, live).in_use);
        self.live.store(live, Ordering::Release);
    }
}

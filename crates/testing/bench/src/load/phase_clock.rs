//! Phase of a run, shared by its threads.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};

/// Current phase. Phase 0 is the warm-up, which is not reported.
#[derive(Default)]
pub(crate) struct PhaseClock {
    phase: AtomicUsize,
    over: AtomicBool,
    /// Operations completed, for the progress bar.
    pub completed: AtomicU64,
}

impl PhaseClock {
    /// Returns the current phase.
    pub(crate) fn phase(&self) -> usize {
        self.phase.load(Relaxed)
    }

    /// Begins the next phase.
    pub(crate) fn advance(&self) {
        self.phase.fetch_add(1, Relaxed);
    }

    /// Returns whether no further operation may begin.
    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Relaxed)
    }

    /// Ends the run: pending operations finish, and no further one begins.
    pub(crate) fn end(&self) {
        self.over.store(true, Relaxed);
    }
}

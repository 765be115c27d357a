//! Decides when a node that stops leaves its committed entries to the next start.

use crate::options::environment::Clock;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

support::seeded_bugs::declare! {
    /// Bugs of an orderly stop that the simulator must find.
    pub enum StopBug {
        /// The entries that a stop leaves count as applied.
        BacklogSkipped,
    }
}

/// The committed entries that wait for the state machine at a stop.
#[derive(Default)]
pub(crate) struct Backlog {
    deadline: OnceLock<Duration>,
    is_overdue: AtomicBool,
    is_left: AtomicBool,
}

impl Backlog {
    /// Sets the time after which no further entry is applied. The first call counts.
    pub(crate) fn set_deadline(&self, deadline: Duration) {
        let _ = self.deadline.set(deadline);
    }

    /// Call after each entry.
    pub(crate) fn check_deadline(&self, clock: &Clock) {
        if self
            .deadline
            .get()
            .is_some_and(|deadline| clock.now() >= *deadline)
        {
            self.is_overdue.store(true, Ordering::Relaxed);
        }
    }

    /// Returns whether the next entry must be left. From then on, that holds for all.
    pub(crate) fn leaves_next(&self) -> bool {
        let is_overdue = self.is_overdue.load(Ordering::Relaxed);
        if is_overdue {
            self.is_left.store(true, Ordering::Release);
        }
        is_overdue
    }

    /// Returns whether an entry was left.
    pub(crate) fn is_left(&self) -> bool {
        self.is_left.load(Ordering::Acquire)
    }
}

//! Holds calls back until this member has found its first quorum.
//!
//! Its data may be older than what it served before its restart. But if the quorum is lost, it may also be the last copy, so
//! operators get its status and a snapshot.

use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

pub(crate) struct Opening {
    /// `None` if clients are served from the beginning.
    state: Option<watch::Receiver<bool>>,
    /// Spares every request the lock of `state`.
    has_opened: AtomicBool,
}

impl Opening {
    pub(crate) fn new(state: Option<watch::Receiver<bool>>) -> Opening {
        Opening {
            state,
            has_opened: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        if self.has_opened.load(Ordering::Relaxed) {
            return true;
        }
        let is_open = self.state.as_ref().is_none_or(|state| *state.borrow());
        self.has_opened.fetch_or(is_open, Ordering::Relaxed);
        is_open
    }

    /// Waits until all calls are served. Returns false if they never will be.
    pub(crate) async fn wait(&self) -> bool {
        match self.state.clone() {
            Some(mut state) => state.wait_for(|is_open| *is_open).await.is_ok(),
            None => true,
        }
    }
}

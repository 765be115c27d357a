//! Extra memory for the ring while a watcher lags. Reading a revision back from the store costs more than applying it
//! did, so a watcher of a busy store that has left the ring is slow to return.

use model::Revision;
use std::collections::VecDeque;
use std::time::Duration;

/// Covers a garbage collection or a few lost packets. A client that has stopped reading must not fill the reserve.
const RETENTION: Duration = Duration::from_secs(5);

/// Precision of [`RETENTION`].
const INTERVAL: Duration = Duration::from_millis(250);

/// Tracks the age of revisions while the reserve is in use. The apply thread does not know the time.
#[derive(Default)]
pub(crate) struct Ages {
    /// The newest revision at each of these times.
    marks: VecDeque<(Duration, Revision)>,
    expired: Revision,
}

impl Ages {
    /// Returns the newest revision that is too old for the reserve.
    pub(crate) fn tick(&mut self, now: Duration, newest: Revision) -> Revision {
        if self.next_tick().is_none_or(|due| due <= now) {
            self.marks.push_back((now, newest));
        }
        while let Some(&(_, revision)) = self.marks.front().filter(|(time, _)| *time + RETENTION <= now) {
            self.expired = revision;
            self.marks.pop_front();
        }
        self.expired
    }

    /// Returns `None` before the first tick.
    pub(crate) fn next_tick(&self) -> Option<Duration> {
        self.marks.back().map(|(time, _)| *time + INTERVAL)
    }
}

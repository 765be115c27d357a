//! Traced requests that have not been applied yet.

use crate::requests::pending::RequestIdHasher;
use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasherDefault;
use std::time::Duration;
use telemetry::traces::SpanContext;

/// Maximum number of requests. Other members can announce any number.
const REQUESTS_MAX: usize = 4096;
/// Time after which a request is forgotten: it was rejected, or applied before it was announced.
const LIFETIME: Duration = Duration::from_secs(10);

/// The trace of a request.
#[derive(Clone, Copy)]
pub(crate) struct TracedEntry {
    /// Parent of the request's spans.
    pub(crate) parent: SpanContext,
    /// When this member proposed it. `None` for requests of other members.
    pub(crate) proposed: Option<Duration>,
}

/// Traced requests by id.
#[derive(Default)]
pub(super) struct TracedRequests {
    entries: HashMap<u64, TracedEntry, BuildHasherDefault<RequestIdHasher>>,
    /// Ids and the times at which they were added, the oldest first. Includes requests that have been taken.
    added: VecDeque<(u64, Duration)>,
}

impl TracedRequests {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds a request. Forgets the oldest one if there are too many.
    pub(crate) fn insert(&mut self, id: u64, entry: TracedEntry, now: Duration) {
        if self.added.len() >= REQUESTS_MAX {
            self.forget_oldest();
        }
        self.entries.insert(id, entry);
        self.added.push_back((id, now));
    }

    /// Removes and returns a request.
    pub(crate) fn take(&mut self, id: u64, now: Duration) -> Option<TracedEntry> {
        while self
            .added
            .front()
            .is_some_and(|(_, added)| *added + LIFETIME < now)
        {
            self.forget_oldest();
        }
        self.entries.remove(&id)
    }

    fn forget_oldest(&mut self) {
        if let Some((id, _)) = self.added.pop_front() {
            self.entries.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY: TracedEntry = TracedEntry {
        parent: SpanContext {
            trace_id: [1; 16],
            span_id: [2; 8],
        },
        proposed: None,
    };

    /// Catches: a member that announces requests which never arrive fills the memory of the others.
    #[test]
    fn requests_that_are_never_applied_are_forgotten() {
        let mut requests = TracedRequests::default();
        for id in 0..2 * REQUESTS_MAX as u64 {
            requests.insert(id, ENTRY, Duration::ZERO);
        }
        assert_eq!(requests.len(), REQUESTS_MAX);
        assert!(requests.take(0, LIFETIME).is_none());
        assert!(requests.take(REQUESTS_MAX as u64, LIFETIME).is_some());
        assert!(requests.take(0, LIFETIME + Duration::from_nanos(1)).is_none());
        assert_eq!(requests.len(), 0);
    }
}

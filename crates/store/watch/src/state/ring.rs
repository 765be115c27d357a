//! Keeps the newest revisions in memory, for watchers that lag slightly.

use bytes::Bytes;
use model::{KeyRange, Revision};
use mvcc::RevisionChanges;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

/// The changes of one revision. Their events are encoded once for all watchers.
pub(crate) struct RevisionEvents {
    pub changes: Arc<RevisionChanges>,
    with_prev: OnceLock<Box<[OnceLock<Bytes>]>>,
}

impl RevisionEvents {
    pub fn new(changes: Arc<RevisionChanges>) -> RevisionEvents {
        RevisionEvents {
            changes,
            with_prev: OnceLock::new(),
        }
    }

    pub fn revision(&self) -> Revision {
        self.changes.revision
    }

    /// Returns the encoded event of a change, including the previous version if requested and available.
    pub fn event(&self, change: usize, prev_kv: bool) -> Bytes {
        let found = &self.changes.changes[change];
        if !prev_kv || found.prev_kv.is_empty() {
            return found.event.clone();
        }
        let with_prev = self
            .with_prev
            .get_or_init(|| self.changes.changes.iter().map(|_| OnceLock::new()).collect());
        with_prev[change].get_or_init(|| found.event_with_prev()).clone()
    }

    /// Returns the approximate memory use, including events that are not encoded yet.
    fn bytes(&self) -> usize {
        let change_bytes = |change: &mvcc::KeyChange| {
            let with_prev = match change.prev_kv.len() {
                0 => 0,
                prev => change.event.len() + prev,
            };
            change.bytes() + with_prev + size_of::<OnceLock<Bytes>>()
        };
        size_of::<RevisionEvents>() + self.changes.changes.iter().map(change_bytes).sum::<usize>()
    }
}

/// Every revision after `evicted_up_to` and up to the newest, without gaps.
pub(crate) struct Ring {
    revisions: VecDeque<Arc<RevisionEvents>>,
    bytes: usize,
    evicted_up_to: Revision,
    revisions_max: usize,
    bytes_max: usize,
}

impl Ring {
    pub fn new(evicted_up_to: Revision, revisions_max: usize, bytes_max: usize) -> Ring {
        Ring {
            revisions: VecDeque::new(),
            bytes: 0,
            evicted_up_to,
            revisions_max,
            bytes_max,
        }
    }

    /// Returns the newest evicted revision. The ring has all revisions after it.
    pub fn evicted_up_to(&self) -> Revision {
        self.evicted_up_to
    }

    pub fn push(&mut self, revision_events: Arc<RevisionEvents>) {
        self.bytes += revision_events.bytes();
        self.revisions.push_back(revision_events);
        while self.revisions.len() > self.revisions_max || self.bytes > self.bytes_max {
            let Some(oldest) = self.revisions.pop_front() else {
                break;
            };
            self.bytes -= oldest.bytes();
            self.evicted_up_to = oldest.revision();
        }
    }

    /// Checks that the ring has every revision up to `newest` that it did not evict.
    ///
    /// # Panics
    ///
    /// Panics if one is missing: watchers that catch up from the ring would silently miss its events.
    pub fn check_invariants(&self, newest: Revision) {
        let mut last = self.evicted_up_to;
        for revision_events in &self.revisions {
            let revision = revision_events.revision();
            assert!(
                revision == last.next(),
                "revision {revision} follows {last} in the ring"
            );
            last = revision;
        }
        assert!(
            last == newest,
            "the ring ends at revision {last}, the hub is at {newest}"
        );
    }

    /// Returns the first revision from `from` on that may change a key in `range`, after a short look. Clients often watch
    /// from the revision of their last read, and have missed nothing.
    pub(crate) fn skip_unmatched(&self, from: Revision, range: &KeyRange) -> Revision {
        const CHANGES_MAX: usize = 64;
        if from <= self.evicted_up_to {
            return from;
        }
        let (first, mut seen) = ((from.0 - self.evicted_up_to.0 - 1) as usize, 0);
        let unmatched = self.revisions.iter().skip(first).take_while(|revision_events| {
            let changes = &revision_events.changes.changes;
            seen += changes.len();
            seen <= CHANGES_MAX && !changes.iter().any(|change| range.contains(&change.key))
        });
        Revision(from.0 + unmatched.count() as i64)
    }

    /// Removes everything. The next revision must come after `evicted_up_to`.
    pub fn reset(&mut self, evicted_up_to: Revision) {
        self.revisions.clear();
        self.bytes = 0;
        self.evicted_up_to = evicted_up_to;
    }

    /// Returns up to `revisions_max` revisions from `from` on, which must not be evicted. Stops after the one that
    /// brings their size to `bytes_max`.
    pub fn read(&self, from: Revision, revisions_max: usize, bytes_max: usize) -> Vec<Arc<RevisionEvents>> {
        let first = self
            .revisions
            .partition_point(|revision_events| revision_events.revision() < from);
        let mut bytes = 0;
        self.revisions
            .range(first..)
            .take(revisions_max)
            .take_while(|revision_events| {
                let fits = bytes < bytes_max;
                bytes += revision_events.bytes();
                fits
            })
            .cloned()
            .collect()
    }
}

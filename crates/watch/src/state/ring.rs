//! Keeps the newest revisions in memory, for watchers that lag slightly.

use super::reserve::Ages;
use crate::WatchBug;
use bytes::Bytes;
use model::{KeyRange, Revision};
use mvcc::RevisionChanges;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Maximum number of revisions that leave the reserve without releasing the hub's lock.
const REVISIONS_PER_STEP: usize = 4096;

/// The changes of one revision. Their events are encoded once for all watchers.
pub(crate) struct RevisionEvents {
    pub(crate) changes: Arc<RevisionChanges>,
    with_prev: OnceLock<Box<[OnceLock<Bytes>]>>,
}

impl RevisionEvents {
    pub(crate) fn new(changes: Arc<RevisionChanges>) -> RevisionEvents {
        RevisionEvents {
            changes,
            with_prev: OnceLock::new(),
        }
    }

    pub(crate) fn revision(&self) -> Revision {
        self.changes.revision
    }

    /// Returns the encoded event of a change, including the previous version if requested and available.
    pub(crate) fn event(&self, change: usize, prev_kv: bool) -> Bytes {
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
    reserve_bytes: usize,
    /// Present while the reserve is in use.
    ages: Option<Ages>,
}

impl Ring {
    pub(crate) fn new(
        evicted_up_to: Revision,
        revisions_max: usize,
        bytes_max: usize,
        reserve_bytes: usize,
    ) -> Ring {
        Ring {
            revisions: VecDeque::new(),
            bytes: 0,
            evicted_up_to,
            revisions_max,
            bytes_max,
            reserve_bytes,
            ages: None,
        }
    }

    /// Returns the newest evicted revision. The ring has all revisions after it.
    pub(crate) fn evicted_up_to(&self) -> Revision {
        self.evicted_up_to
    }

    /// Adds the next revision. `has_lag` says that some watcher is not synced.
    pub(crate) fn push(&mut self, revision_events: Arc<RevisionEvents>, has_lag: bool) {
        self.bytes += revision_events.bytes();
        self.revisions.push_back(revision_events);
        if has_lag && self.reserve_bytes > 0 && self.exceeds_usual_size() {
            self.ages.get_or_insert_default();
        }
        let is_too_large = |ring: &Ring| match ring.ages {
            Some(_) => ring.bytes > ring.bytes_max.saturating_add(ring.reserve_bytes),
            None => ring.exceeds_usual_size(),
        };
        while is_too_large(self) && self.evict().is_some() {}
    }

    fn exceeds_usual_size(&self) -> bool {
        self.revisions.len() > self.revisions_max || self.bytes > self.bytes_max
    }

    fn evict(&mut self) -> Option<Arc<RevisionEvents>> {
        let oldest = self.revisions.pop_front()?;
        self.bytes -= oldest.bytes();
        self.evicted_up_to = oldest.revision();
        Some(oldest)
    }

    /// Returns whether the reserve has come into use since the last [`Ring::shrink`].
    pub(crate) fn has_grown(&self) -> bool {
        self.ages.as_ref().is_some_and(|ages| ages.next_tick().is_none())
    }

    /// Frees the part of the reserve that is no longer useful. Returns when to call again, and the evicted revisions, to
    /// be dropped without the hub's lock.
    #[seeded_bug(WatchBug::ShrunkSilently, self.evict() => self.revisions.pop_front())]
    pub(crate) fn shrink(
        &mut self,
        now: Duration,
        has_lag: bool,
    ) -> (Option<Duration>, Vec<Arc<RevisionEvents>>) {
        let mut evicted = Vec::new();
        let Some(ages) = &mut self.ages else {
            return (None, evicted);
        };
        let newest = Revision(self.evicted_up_to.0 + self.revisions.len() as i64);
        let (expired, next_tick) = (ages.tick(now, newest), ages.next_tick());
        while self.exceeds_usual_size() {
            if has_lag && self.evicted_up_to >= expired {
                return (next_tick, evicted);
            }
            if evicted.len() == REVISIONS_PER_STEP {
                return (Some(now), evicted);
            }
            let Some(oldest) = self.evict() else { break };
            evicted.push(oldest);
        }
        self.ages = None;
        (None, evicted)
    }

    /// Checks that the ring has every revision up to `newest` that it did not evict.
    ///
    /// # Panics
    ///
    /// Panics if one is missing: watchers that catch up from the ring would silently miss its events.
    pub(crate) fn check_invariants(&self, newest: Revision) {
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

    /// Returns whether the ring has the revisions from `from` on, and they take less than `bytes_max`.
    pub(crate) fn has_within(&self, from: Revision, bytes_max: usize) -> bool {
        let mut bytes = 0;
        let newest_first = self.revisions.iter().rev();
        let mut missed = newest_first.take_while(|events| events.revision() >= from);
        from > self.evicted_up_to
            && missed.all(|events| {
                bytes += events.bytes();
                bytes < bytes_max
            })
    }

    /// Removes everything. The next revision must come after `evicted_up_to`.
    pub(crate) fn reset(&mut self, evicted_up_to: Revision) {
        self.revisions.clear();
        self.bytes = 0;
        self.evicted_up_to = evicted_up_to;
    }

    /// Returns up to `revisions_max` revisions from `from` on, which must not be evicted. Stops after the one that
    /// brings their size to `bytes_max`.
    pub(crate) fn read(
        &self,
        from: Revision,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Vec<Arc<RevisionEvents>> {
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

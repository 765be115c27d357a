//! Copies of the count index at earlier revisions. A count at an old revision starts from the next copy, and has to undo
//! only the changes in between.

use super::index::KeyCountIndex;
use model::Revision;
use std::sync::Arc;

/// A copy shares every block of the index that has not changed since. At worst it takes 40 bytes per chunk.
const COPIES_MAX: usize = 32;

/// The count index as it was after a revision.
#[derive(Clone)]
pub(crate) struct CountsAt {
    pub revision: Revision,
    pub counts: KeyCountIndex,
    /// Changes since the copy before it.
    changes: u64,
}

/// Copies that are spread over a range of readable revisions. A clone shares them.
#[derive(Clone, Default)]
pub(crate) struct CountHistory {
    /// Oldest first.
    copies: Arc<Vec<CountsAt>>,
    /// Changes since the last copy.
    changes: u64,
}

impl CountHistory {
    /// Returns the oldest copy at or after `revision`.
    pub(crate) fn at_or_after(&self, revision: Revision) -> Option<&CountsAt> {
        let before = self.copies.partition_point(|copy| copy.revision < revision);
        self.copies.get(before)
    }

    /// Notes `changes` that led to `counts` at `revision`. Takes a copy after `interval` of them.
    pub(crate) fn record(&mut self, revision: Revision, counts: &KeyCountIndex, changes: u64, interval: u64) {
        self.changes += changes;
        if self.changes < interval {
            return;
        }
        let copies = Arc::make_mut(&mut self.copies);
        copies.push(CountsAt {
            revision,
            counts: counts.clone(),
            changes: std::mem::take(&mut self.changes),
        });
        thin_out(copies);
    }

    /// Adds a copy before all others. `changes` lead from it to the one that was first.
    pub(crate) fn record_earlier(&mut self, revision: Revision, counts: &KeyCountIndex, changes: u64) {
        let copies = Arc::make_mut(&mut self.copies);
        if let Some(next) = copies.first_mut() {
            next.changes = changes;
        }
        // Nothing is known about the changes before it, and the next copy needs this one to measure its gap.
        let changes = u64::MAX / 2;
        let counts = counts.clone();
        let copy = CountsAt {
            revision,
            counts,
            changes,
        };
        copies.insert(0, copy);
        thin_out(copies);
    }

    /// Drops the copies that no read can use.
    pub(crate) fn compact(&mut self, compacted: Revision) {
        if self.copies.first().is_some_and(|copy| copy.revision < compacted) {
            Arc::make_mut(&mut self.copies).retain(|copy| copy.revision >= compacted);
        }
    }
}

/// Drops the copy that leaves the smallest gap, so that the others are spread evenly.
fn thin_out(copies: &mut Vec<CountsAt>) {
    if copies.len() > COPIES_MAX
        && let Some(at) = (0..COPIES_MAX).min_by_key(|at| copies[*at].changes + copies[at + 1].changes)
    {
        let dropped = copies.remove(at);
        copies[at].changes += dropped.changes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_copies_cover_a_long_history_evenly() {
        let mut history = CountHistory::default();
        for revision in 1..=100_000 {
            history.record(Revision(revision), &KeyCountIndex::default(), 1, 10);
        }
        assert_eq!(history.copies.len(), COPIES_MAX);
        for revision in 1..=100_000 {
            let distance = history.at_or_after(Revision(revision)).unwrap().revision.0 - revision;
            assert!((0..100_000 / 14).contains(&distance), "{distance} at {revision}");
        }
        history.compact(Revision(100_000));
        assert_eq!(history.copies.len(), 1);
    }

    #[test]
    fn copies_that_are_recorded_backward_are_spread_evenly() {
        let mut history = CountHistory::default();
        for revision in (0..10_000).rev().map(|step| step * 10) {
            history.record_earlier(Revision(revision), &KeyCountIndex::default(), 10);
        }
        assert_eq!(history.copies.len(), COPIES_MAX);
        for revision in 0..99_990 {
            let distance = history.at_or_after(Revision(revision)).unwrap().revision.0 - revision;
            assert!((0..100_000 / 14).contains(&distance), "{distance} at {revision}");
        }
    }
}

//! Lower bounds for the ages of revisions.
//!
//! An age grows only with the monotonic clock of a running member. The time of day plays no part, so no wrong clock can make
//! history look older than it is. The price is that the time for which the member was stopped does not count.

use model::Revision;
use std::time::Duration;

/// Revisions that this member has seen as the newest one, each with the time since then. The oldest is first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Ages(pub(super) Vec<(Revision, Duration)>);

impl Ages {
    pub(super) fn grow(&mut self, passed: Duration) {
        for (_, age) in &mut self.0 {
            *age = age.saturating_add(passed);
        }
    }

    /// Adds the newest revision, unless the last mark is younger than `spacing`.
    pub(super) fn mark(&mut self, current: Revision, spacing: Duration) {
        let is_due = |(last, age): &(Revision, Duration)| current > *last && *age >= spacing;
        if self.0.last().is_none_or(is_due) {
            self.0.push((current, Duration::ZERO));
        }
    }

    /// Removes the marks that no compaction with this retention will use.
    pub(super) fn forget(&mut self, compacted: Revision, retention: Duration) {
        let needed = self.newest_older_than(retention).unwrap_or(compacted);
        self.0
            .retain(|(revision, _)| *revision > compacted && *revision >= needed);
    }

    pub(super) fn newest_older_than(&self, retention: Duration) -> Option<Revision> {
        let (revision, _) = self.0.iter().rfind(|(_, age)| *age >= retention)?;
        Some(*revision)
    }
}

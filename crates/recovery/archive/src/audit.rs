//! Decides from complete listings whether a timeline is restorable, and which of its objects to delete.

use crate::{Object, SegmentName, SnapshotName, Timeline, TimelineObjects};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time between two listings for each page of objects, which bounds their cost.
const INTERVAL_PER_PAGE: Duration = Duration::from_secs(5);
const PAGE_OBJECTS: usize = 1000;
/// Longest time between two listings.
pub(crate) const INTERVAL_MAX: Duration = Duration::from_secs(120);
/// Time for which a replaced segment stays, so that listings and restores that have begun find it.
const REPLACED_GRACE: Duration = Duration::from_secs(60);

/// Results of earlier listings. All times are monotonic.
#[derive(Default)]
pub(crate) struct Audit {
    /// Time of the next listing.
    pub due: Duration,
    /// Newest base snapshot, and when it was first listed.
    newest: Option<(Timeline, SnapshotName, Duration)>,
    /// Replaced segments, and when their replacement was first listed.
    replaced: BTreeMap<(Timeline, SegmentName), Duration>,
}

impl Audit {
    /// Records a listing of this many objects.
    pub fn listed(&mut self, now: Duration, objects: usize) {
        let pages = (objects / PAGE_OBJECTS + 1).min(1000) as u32;
        self.due = now + (INTERVAL_PER_PAGE * pages).min(INTERVAL_MAX);
    }

    /// Returns the objects to delete, oldest first. `timeline` must be the one that this member uploads to.
    pub fn prunable(
        &mut self,
        now: Duration,
        timeline: Timeline,
        objects: &TimelineObjects,
        retention: Duration,
        snapshot_interval: Duration,
    ) -> Vec<Object> {
        let before = self.newest;
        self.newest = objects.snapshots.last().map(|name| match before {
            Some(seen) if (seen.0, seen.1) == (timeline, *name) => seen,
            _ => (timeline, *name, now),
        });
        let age = self.newest.map_or(Duration::ZERO, |(_, _, seen)| now - seen);
        let mut prunable = objects.beyond_retention(timeline, retention, snapshot_interval, age);
        let before = std::mem::take(&mut self.replaced);
        for name in objects.replaced_segments() {
            let since = before.get(&(timeline, name)).copied().unwrap_or(now);
            self.replaced.insert((timeline, name), since);
            if now >= since + REPLACED_GRACE {
                prunable.push(Object::Segment(timeline, name));
            }
        }
        prunable
    }
}

/// Returns whether the log can be restored up to its newest segment, and at least up to the index `uploaded`.
pub(crate) fn is_restorable(objects: &TimelineObjects, uploaded: u64) -> bool {
    let end = objects
        .segments
        .iter()
        .map(|name| name.last)
        .fold(uploaded, u64::max);
    let ranges = objects.restorable_ranges();
    ranges.last().is_some_and(|range| range.last_index >= end)
}

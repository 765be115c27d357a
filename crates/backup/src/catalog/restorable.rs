//! Unbroken ranges of a timeline, and the segments that wider ones have replaced. Both come from a listing.

use crate::{Point, SegmentName, SnapshotName, Target, TimelineObjects};
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Seeded bugs of ranges and pruning.
    pub enum PruneBug {
        /// A range continues across missing entries.
        RangeIgnoresGap,
        /// A segment is deleted although no other one has all its entries.
        DeletesWithoutReplacement,
    }
}

/// Part of a timeline of which every point can be restored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestorableRange {
    /// Oldest base snapshot, at which the range begins.
    pub base: SnapshotName,
    /// Index of the last entry.
    pub last_index: u64,
    /// Revision after the last entry, or later.
    pub last_revision: i64,
    /// End of the range in milliseconds since 1970.
    pub last_time_ms: u64,
}

impl RestorableRange {
    /// Returns the first state.
    pub fn begin(&self) -> Point {
        Point::from(&self.base)
    }

    /// Returns the last state.
    pub fn end(&self) -> Point {
        Point {
            index: self.last_index,
            revision: self.last_revision,
            time_ms: self.last_time_ms,
        }
    }
}

impl TimelineObjects {
    /// Returns the unbroken ranges, oldest first. Entries are missing between two of them.
    ///
    /// Every statement about what can be restored comes from this function, in members and in tools.
    #[seeded_bug(PruneBug::RangeIgnoresGap,
        RestorableRange {..} => RestorableRange {
        last_index: last_index.max(self.segments.last().map_or(0, |last| last.last)),
        ..(_)
    })]
    pub fn restorable_ranges(&self) -> Vec<RestorableRange> {
        let mut ranges = Vec::new();
        let mut rest = &self.snapshots[..];
        while let Some(base) = rest.first() {
            let (_, last_index) = self.chain(base.index);
            let count = rest.iter().take_while(|name| name.index <= last_index).count();
            // A restore of the end begins with the newest snapshot, so older objects say nothing about its time.
            let newest = &rest[count - 1];
            let (chain, _) = self.chain(newest.index);
            ranges.push(RestorableRange {
                base: *base,
                last_index,
                last_revision: chain.last().map_or(newest.revision, |last| last.revision),
                last_time_ms: chain
                    .iter()
                    .map(|name| name.time_ms)
                    .fold(newest.time_ms, u64::max),
            });
            rest = &rest[count..];
        }
        ranges
    }

    /// Returns the newest range, unless the timeline has objects beyond it.
    pub fn restorable_to_end(&self) -> Option<RestorableRange> {
        let end = self.listed_end()?;
        self.restorable_ranges()
            .pop()
            .filter(|range| range.last_index >= end.index)
    }

    /// Returns the range with the state at `index`.
    pub(crate) fn restorable_range_at(&self, index: u64) -> Option<RestorableRange> {
        let mut ranges = self.restorable_ranges().into_iter();
        ranges.find(|range| (range.base.index..=range.last_index).contains(&index))
    }

    /// Returns the states before and after each gap between two ranges.
    pub fn closed_gaps(&self) -> Vec<(Point, Point)> {
        let ranges = self.restorable_ranges();
        ranges
            .windows(2)
            .map(|pair| (pair[0].end(), pair[1].begin()))
            .collect()
    }

    /// Returns the newest state that any object has, restorable or not.
    pub fn listed_end(&self) -> Option<Point> {
        let segments = self.segments.iter().map(Point::from);
        self.snapshots.iter().map(Point::from).chain(segments).max()
    }

    /// Returns the newest snapshot that is not after the target. No older one reaches further.
    pub fn base(&self, target: Target) -> Option<SnapshotName> {
        let is_before = |snapshot: &&SnapshotName| match target {
            Target::Latest => true,
            Target::Time(time_ms) => snapshot.time_ms <= time_ms,
            Target::Revision(revision) => snapshot.revision <= revision,
        };
        self.snapshots.iter().rfind(is_before).copied()
    }

    /// Returns the segments whose entries are all in one larger segment of this listing.
    #[seeded_bug(PruneBug::DeletesWithoutReplacement, name.last <= wide.last => name.first <= wide.last)]
    pub fn replaced_segments(&self) -> Vec<SegmentName> {
        let mut segments = self.segments.clone();
        segments.sort_by_key(|name| (name.first, std::cmp::Reverse(name.last)));
        let mut widest: Option<SegmentName> = None;
        segments.retain(|name| match widest {
            // Segments with equal ranges all stay, so that two members cannot each delete the other's copy.
            Some(wide) if name.last <= wide.last => (wide.first, wide.last) != (name.first, name.last),
            _ => {
                widest = Some(*name);
                false
            }
        });
        segments
    }
}

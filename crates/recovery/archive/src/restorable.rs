//! Unbroken ranges of a timeline, and the objects that no range within the retention needs. Both come from a listing.

use crate::{Object, SegmentName, SnapshotName, Timeline, TimelineObjects};
use std::time::Duration;

seeded_bugs::declare! {
    /// Seeded bugs of ranges and pruning.
    pub enum PruneBug {
        /// A range continues across missing entries.
        RangeIgnoresGap,
        /// A segment is deleted although no other one has all its entries.
        DeletesWithoutReplacement,
        /// A jump of the clock counts as age.
        TrustsClock,
    }
}

/// Part of a timeline of which every point can be restored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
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

impl TimelineObjects {
    /// Returns the unbroken ranges, oldest first. Entries are missing between two of them.
    pub fn restorable_ranges(&self) -> Vec<RestorableRange> {
        let mut ranges: Vec<RestorableRange> = Vec::new();
        for snapshot in &self.snapshots {
            if let Some(range) = ranges.last_mut()
                && snapshot.index <= range.last_index
            {
                range.last_time_ms = range.last_time_ms.max(snapshot.time_ms);
                continue;
            }
            let (chain, last_index) = self.chain(snapshot.index);
            let mut range = RestorableRange {
                base: *snapshot,
                last_index,
                last_revision: chain.last().map_or(snapshot.revision, |last| last.revision),
                last_time_ms: chain.last().map_or(0, |last| last.time_ms).max(snapshot.time_ms),
            };
            if PruneBug::RangeIgnoresGap.is_on() {
                range.last_index = last_index.max(self.segments.last().map_or(0, |last| last.last));
            }
            ranges.push(range);
        }
        ranges
    }

    /// Returns the segments whose entries are all in one larger segment of this listing.
    pub fn replaced_segments(&self) -> Vec<SegmentName> {
        let mut segments = self.segments.clone();
        segments.sort_by_key(|name| (name.first, std::cmp::Reverse(name.last)));
        let mut widest: Option<SegmentName> = None;
        segments.retain(|name| match widest {
            // Segments with equal ranges all stay, so that two members cannot each delete the other's copy.
            Some(wide) if name.last <= wide.last => (wide.first, wide.last) != (name.first, name.last),
            Some(wide) if PruneBug::DeletesWithoutReplacement.is_on() && name.first <= wide.last => true,
            _ => {
                widest = Some(*name);
                false
            }
        });
        segments
    }

    /// Returns the objects before the newest base snapshot that is at least `retention` old, snapshots first.
    ///
    /// Age does not come from the time of day. It is `newest_age`, measured with a monotonic clock, plus the times
    /// between the snapshots. Each of these counts as at most `snapshot_interval`, which limits the effect of a jump.
    pub fn beyond_retention(
        &self,
        timeline: Timeline,
        retention: Duration,
        snapshot_interval: Duration,
        newest_age: Duration,
    ) -> Vec<Object> {
        let (mut base, mut age) = (self.snapshots.len().saturating_sub(1), newest_age);
        while age < retention && base > 0 {
            let (older, newer) = (self.snapshots[base - 1], self.snapshots[base]);
            let between = Duration::from_millis(newer.time_ms.saturating_sub(older.time_ms));
            age = age.saturating_add(match PruneBug::TrustsClock.is_on() {
                true => between,
                false => between.min(snapshot_interval),
            });
            base -= 1;
        }
        let Some(kept) = self.snapshots.get(base).filter(|_| age >= retention) else {
            return Vec::new();
        };
        let snapshots = self.snapshots[..base].iter();
        let segments = self.segments.iter().filter(|name| name.last < kept.index);
        snapshots
            .map(|name| Object::Snapshot(timeline, *name))
            .chain(segments.map(|name| Object::Segment(timeline, *name)))
            .collect()
    }
}

//! Decides which objects have expired.

use crate::bugs::UploadBug;
use crate::{Catalog, Object, SnapshotName, Timeline};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Evidence about a base snapshot beyond its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SnapshotEvidence {
    /// Time for which it is known to have existed, by a monotonic clock.
    pub(crate) seen_for: Duration,
    /// Time at which it was stored, by the clock of the destination.
    pub(crate) stored_ms: Option<u64>,
    /// An attempt to read it has failed, so it cannot replace older objects.
    pub(crate) is_unreadable: bool,
}

/// Objects that no state within the retention needs, provided that `base` can be read.
#[derive(Clone, PartialEq, Debug)]
pub struct Expiry {
    /// The base snapshot that becomes the oldest. Read it before deleting anything.
    pub base: Object,
    /// Snapshots come first, so that an interrupted deletion leaves no gap.
    pub objects: Vec<Object>,
}

/// Returns the objects before the newest base snapshot that is at least `retention` old, if there are any. `catalog` must
/// contain only timelines of one founding.
///
/// No single clock can expire a snapshot. It must be old enough by `now_ms`, and by a second measure: the time for which
/// it was seen, or the age of the next one plus the time between the two. That time is the least of the difference of
/// their names, the difference at the destination, and `snapshot_interval`.
#[seeded_bug(UploadBug::ExpiresByOwnClock, age >= retention => true)]
pub fn expired_objects(
    catalog: &Catalog,
    now_ms: u64,
    retention: Duration,
    snapshot_interval: Duration,
    evidence: impl Fn(Timeline, &SnapshotName) -> SnapshotEvidence,
) -> Option<Expiry> {
    let timelines = catalog.timelines.iter();
    let snapshots =
        timelines.flat_map(|(timeline, objects)| objects.snapshots.iter().map(|name| (*timeline, *name)));
    let between = |older: u64, newer: u64| Duration::from_millis(newer.saturating_sub(older));
    let mut newer: Option<(u64, Option<u64>, Duration)> = None;
    let (timeline, base) = snapshots.rev().find(|(timeline, name)| {
        let found = evidence(*timeline, name);
        let derived = newer.map_or(Duration::ZERO, |(time_ms, stored_ms, age)| {
            let stored = found.stored_ms.zip(stored_ms);
            let stored = stored.map_or(Duration::MAX, |(older, newer)| between(older, newer));
            age.saturating_add(between(name.time_ms, time_ms).min(stored).min(snapshot_interval))
        });
        let age = derived.max(found.seen_for);
        // Two snapshots of one state can be stored in another order than their names have. No time counts twice.
        let next_ms = newer.and_then(|(_, stored_ms, _)| stored_ms).unwrap_or(u64::MAX);
        newer = Some((
            name.time_ms,
            found.stored_ms.map(|stored_ms| stored_ms.min(next_ms)),
            age,
        ));
        age >= retention && between(name.time_ms, now_ms) >= retention && !found.is_unreadable
    })?;
    let (mut objects, mut segments) = (Vec::new(), Vec::new());
    for (&older, found) in catalog.timelines.range(..=timeline) {
        let is_whole = older < timeline;
        // Two timelines can overlap, and then the older one can have entries that the newer one lacks.
        if is_whole && found.newest_ms() > base.time_ms {
            continue;
        }
        let snapshots = found.snapshots.iter().filter(|name| is_whole || **name < base);
        objects.extend(snapshots.map(|name| Object::Snapshot(older, *name)));
        // The segment with the last entry of the base has the checksum that other members need to continue.
        let log = found
            .segments
            .iter()
            .filter(|name| is_whole || name.last < base.index);
        segments.extend(log.map(|name| Object::Segment(older, *name)));
    }
    objects.append(&mut segments);
    let base = Object::Snapshot(timeline, base);
    (!objects.is_empty()).then_some(Expiry { base, objects })
}

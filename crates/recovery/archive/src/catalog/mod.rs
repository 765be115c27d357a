//! Objects in a destination: those that restore a point in time, and those that have expired.

pub(crate) mod expiry;
pub(crate) mod inventory;
pub(crate) mod point;
pub(crate) mod restorable;
pub(crate) mod usage;

use crate::{SegmentName, SnapshotName, Timeline};
use std::collections::BTreeMap;
use thiserror::Error;

/// Parsed listing of a destination.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Catalog {
    /// Objects by timeline, oldest first.
    pub timelines: BTreeMap<Timeline, TimelineObjects>,
}

/// Objects of one timeline, sorted by index.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TimelineObjects {
    /// Base snapshots.
    pub snapshots: Vec<SnapshotName>,
    /// Log segments. They can overlap.
    pub segments: Vec<SegmentName>,
    /// Size of all objects in bytes.
    pub bytes: u64,
}

/// An object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Object {
    /// A base snapshot.
    Snapshot(Timeline, SnapshotName),
    /// A log segment.
    Segment(Timeline, SegmentName),
}

/// The point to restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// Everything that was uploaded.
    Latest,
    /// The state at this time, in milliseconds since 1970.
    Time(u64),
    /// The state right after this revision.
    Revision(i64),
}

/// Objects that restore a point.
#[derive(Clone, PartialEq, Debug)]
pub struct Plan {
    /// Timeline of the objects.
    pub timeline: Timeline,
    /// Snapshot to begin with.
    pub snapshot: SnapshotName,
    /// Segments to apply, without gaps. The first and the last can contain more entries than needed.
    pub segments: Vec<SegmentName>,
    /// Set if entries are missing after the last segment although later ones exist: the index of the first missing
    /// entry.
    pub gap: Option<u64>,
}

/// The destination does not have the requested point.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum PlanError {
    /// There is nothing to restore from.
    #[error("the destination contains no complete backup")]
    Empty,
    /// The timeline does not exist.
    #[error("there is no timeline {0}; `quorateutl backup list` shows all")]
    NoTimeline(Timeline),
    /// Several clusters use the destination.
    #[error(
        "clusters {0:016x} and {1:016x} wrote to this destination at the same time; select a --timeline from \
         `quorateutl backup list`"
    )]
    SeveralClusters(u64, u64),
    /// The point is before the oldest snapshot.
    #[error("the oldest backup is newer than that; `quorateutl backup list` shows what can be restored")]
    TooOld,
    /// The revision was not reached.
    #[error("the newest revision in the backup is {0}")]
    TooNew(i64),
}

impl Object {
    /// Returns the path of the object, relative to the destination.
    pub fn path(&self) -> String {
        match self {
            Object::Snapshot(timeline, name) => format!("{timeline}/snapshot/{name}"),
            Object::Segment(timeline, name) => format!("{timeline}/log/{name}"),
        }
    }

    /// Parses a path. Returns `None` for other files.
    pub fn parse(path: &str) -> Option<Object> {
        let (timeline, rest) = path.split_once('/')?;
        let timeline = timeline.parse().ok()?;
        match rest.split_once('/')? {
            ("snapshot", name) => Some(Object::Snapshot(timeline, name.parse().ok()?)),
            ("log", name) => Some(Object::Segment(timeline, name.parse().ok()?)),
            _ => None,
        }
    }
}

impl TimelineObjects {
    /// Returns the segments that continue a state at `index`, without gaps, and the index that they reach. Prefers
    /// large ones.
    pub fn chain(&self, index: u64) -> (Vec<SegmentName>, u64) {
        let (mut chain, mut reached) = (Vec::new(), index);
        let mut best: Option<SegmentName> = None;
        for segment in &self.segments {
            if segment.first > reached.saturating_add(1) {
                let Some(next) = best.take().filter(|best| best.last > reached) else {
                    return (chain, reached);
                };
                reached = next.last;
                chain.push(next);
                if segment.first > reached.saturating_add(1) {
                    return (chain, reached);
                }
            }
            if best.is_none_or(|best| segment.last > best.last) {
                best = Some(*segment);
            }
        }
        if let Some(next) = best.filter(|best| best.last > reached) {
            reached = next.last;
            chain.push(next);
        }
        (chain, reached)
    }

    /// Returns the time of the newest object.
    pub fn newest_ms(&self) -> u64 {
        let snapshots = self.snapshots.iter().map(|snapshot| snapshot.time_ms);
        let segments = self.segments.iter().map(|segment| segment.time_ms);
        snapshots.chain(segments).max().unwrap_or_default()
    }

    /// Returns the newest revision that can be restored.
    fn newest_revision(&self) -> i64 {
        let snapshots = self.snapshots.iter().map(|snapshot| snapshot.revision);
        let segments = self.segments.iter().map(|segment| segment.revision);
        snapshots.chain(segments).max().unwrap_or_default()
    }
}

impl Catalog {
    /// Parses a listing of paths and sizes. Ignores other files.
    pub fn new<'a>(listing: impl IntoIterator<Item = (&'a str, u64)>) -> Catalog {
        let mut catalog = Catalog::default();
        for (path, bytes) in listing {
            let (timeline, snapshot, segment) = match Object::parse(path) {
                Some(Object::Snapshot(timeline, name)) => (timeline, Some(name), None),
                Some(Object::Segment(timeline, name)) => (timeline, None, Some(name)),
                None => continue,
            };
            let objects = catalog.timelines.entry(timeline).or_default();
            objects.snapshots.extend(snapshot);
            objects.segments.extend(segment);
            objects.bytes += bytes;
        }
        for objects in catalog.timelines.values_mut() {
            objects.snapshots.sort();
            objects.segments.sort();
        }
        catalog
    }

    /// Selects the objects that restore `target`, from one timeline if it is given.
    #[deprecated(note = "ignores the marks of timelines; use the crate `restore`")]
    pub fn plan(&self, target: Target, timeline: Option<Timeline>) -> Result<Plan, PlanError> {
        let usable: Vec<(Timeline, &TimelineObjects)> = self
            .timelines
            .iter()
            .map(|(timeline, objects)| (*timeline, objects))
            .filter(|(found, objects)| {
                timeline.is_none_or(|wanted| wanted == *found) && !objects.snapshots.is_empty()
            })
            .collect();
        if usable.is_empty() {
            return Err(timeline.map_or(PlanError::Empty, PlanError::NoTimeline));
        }
        if let Some((one, two)) = overlapping_clusters(&usable) {
            return Err(PlanError::SeveralClusters(one, two));
        }
        // Of several histories with the same revision or time, the newest one is that of the cluster in use.
        let mut newest_first = usable.iter().rev();
        let newest =
            newest_first.find_map(|(timeline, objects)| Some((*timeline, *objects, objects.base(target)?)));
        let (timeline, objects, snapshot) = newest.ok_or(PlanError::TooOld)?;
        let (mut segments, reached) = objects.chain(snapshot.index);
        let mut gap = objects.listed_end().is_some_and(|end| end.index > reached);
        if let Target::Time(time_ms) = target {
            gap &= segments.last().map_or(snapshot.time_ms, |last| last.time_ms) < time_ms;
            truncate(&mut segments, |segment| segment.time_ms > time_ms);
        }
        if let Target::Revision(revision) = target {
            let newest = objects.newest_revision();
            if newest < revision {
                return Err(PlanError::TooNew(newest));
            }
            gap &= segments.last().map_or(snapshot.revision, |last| last.revision) < revision;
            // A revision in a name can be too high, but never too low.
            truncate(&mut segments, |segment| segment.revision > revision);
        }
        Ok(Plan {
            timeline,
            snapshot,
            segments,
            gap: gap.then_some(reached.saturating_add(1)),
        })
    }

    /// Returns the objects that are not needed to restore any point since `keep_since_ms`. The newest snapshot of the
    /// newest timeline and the log after it never expire.
    #[deprecated(note = "trusts one clock; use `expired_objects`")]
    pub fn expired(&self, keep_since_ms: u64) -> Vec<Object> {
        let mut expired = Vec::new();
        let newest = self
            .timelines
            .iter()
            .rev()
            .find(|(_, objects)| !objects.snapshots.is_empty());
        let newest = newest.map(|(timeline, _)| *timeline);
        for (timeline, objects) in &self.timelines {
            let is_old =
                newest.is_some_and(|newest| *timeline < newest) && objects.newest_ms() < keep_since_ms;
            let base = objects
                .snapshots
                .iter()
                .rev()
                .find(|snapshot| snapshot.time_ms <= keep_since_ms);
            let needed_from = match (is_old, base) {
                (true, _) => u64::MAX,
                (false, Some(base)) => base.index,
                (false, None) => continue,
            };
            let snapshots = objects.snapshots.iter().filter(|name| name.index < needed_from);
            let segments = objects.segments.iter().filter(|name| name.last < needed_from);
            expired.extend(snapshots.map(|name| Object::Snapshot(*timeline, *name)));
            expired.extend(segments.map(|name| Object::Segment(*timeline, *name)));
        }
        expired
    }
}

/// Keeps the segments up to the first one that reaches beyond the target.
fn truncate(segments: &mut Vec<SegmentName>, is_beyond: impl Fn(&SegmentName) -> bool) {
    if let Some(last) = segments.iter().position(is_beyond) {
        segments.truncate(last + 1);
    }
}

/// Returns two clusters whose objects have overlapping times. A restored cluster begins after the old one has ended.
fn overlapping_clusters(timelines: &[(Timeline, &TimelineObjects)]) -> Option<(u64, u64)> {
    let mut open: Option<(u64, u64)> = None;
    for (timeline, objects) in timelines {
        if let Some((cluster, end)) = open
            && cluster != timeline.cluster
            && timeline.started_ms < end
        {
            return Some((cluster, timeline.cluster));
        }
        if open.is_none_or(|(_, end)| objects.newest_ms() >= end) {
            open = Some((timeline.cluster, objects.newest_ms()));
        }
    }
    None
}

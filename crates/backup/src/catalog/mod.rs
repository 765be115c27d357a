//! Objects in a destination: their names, and the chains that restore a point in time.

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
    pub(crate) fn newest_ms(&self) -> u64 {
        let snapshots = self.snapshots.iter().map(|snapshot| snapshot.time_ms);
        let segments = self.segments.iter().map(|segment| segment.time_ms);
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
}

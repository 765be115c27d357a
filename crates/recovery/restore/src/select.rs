//! The decisions of a restore, without I/O: the timeline and the snapshot to use, and whether a state is the requested one.

use crate::{Error, Replay, RestoreBug, Result, format_time};
use archive::{Catalog, PlanError, SnapshotName, Target, Timeline, TimelineObjects};
use std::fmt;

/// Time after the last entry of the newest timeline that still counts as restorable. An idle cluster uploads nothing, so
/// the objects cannot show whether writes followed. Members report a backup that is further behind than this.
const IDLE_MAX_MS: u64 = 60_000;

/// The state to restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Request {
    /// The point in the history.
    pub target: Target,
    /// The only timeline to use.
    pub timeline: Option<Timeline>,
    /// If the target cannot be reached, the newest state before it is restored.
    pub accept_loss: bool,
}

impl Request {
    /// Requests exactly this point, from any timeline.
    pub fn new(target: Target) -> Request {
        Request {
            target,
            timeline: None,
            accept_loss: false,
        }
    }
}

/// A state in a timeline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Point {
    /// Index of the last entry that it includes.
    pub index: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Time in milliseconds since 1970.
    pub time_ms: u64,
}

impl Point {
    pub(crate) fn of(replay: &Replay) -> Point {
        Point {
            index: replay.applied(),
            revision: replay.revision(),
            time_ms: replay.time_ms(),
        }
    }

    fn at(snapshot: &SnapshotName) -> Point {
        Point {
            index: snapshot.index,
            revision: snapshot.revision,
            time_ms: snapshot.time_ms,
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision {} ({})", self.revision, format_time(self.time_ms))
    }
}

/// The difference between a request and the state that can be restored.
#[derive(Clone, PartialEq, Debug)]
pub struct Shortfall {
    /// The newest state before the target that can be restored.
    pub reached: Point,
    cause: Cause,
    /// Objects and entries that cannot be used.
    pub(crate) faults: Vec<String>,
}

#[derive(Clone, PartialEq, Debug)]
enum Cause {
    /// The timeline has objects up to this later state.
    Gap(Point),
    /// The target is after the end of the timeline, and this one follows.
    LaterTimeline(Timeline),
    /// The target is after the end of the backup.
    End,
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Cause::Gap(end) => write!(f, "the backup has a gap, although it has objects up to {end}")?,
            Cause::LaterTimeline(later) => write!(
                f,
                "the requested state is between two timelines: {later} began at {}, and has no base snapshot before \
                 that state",
                format_time(later.started_ms)
            )?,
            Cause::End => write!(f, "the backup ends before the requested state")?,
        }
        for fault in &self.faults {
            write!(f, "; {fault}")?;
        }
        write!(
            f,
            ". The newest earlier state that can be restored is {}",
            self.reached
        )
    }
}

/// Returns the timeline that has the requested state, or else the newest state before it.
pub fn select(catalog: &Catalog, request: &Request) -> Result<Timeline> {
    let is_wanted = |timeline: &Timeline| request.timeline.is_none_or(|wanted| wanted == *timeline);
    let spans = catalog
        .timelines
        .iter()
        .filter(|(timeline, _)| is_wanted(timeline));
    let spans: Vec<Span> = spans
        .filter_map(|(timeline, objects)| Span::new(*timeline, objects))
        .collect();
    let Some(oldest) = spans.first() else {
        return Err(request
            .timeline
            .map_or(PlanError::Empty, PlanError::NoTimeline)
            .into());
    };
    let mut rivals: Vec<&Span> = spans
        .iter()
        .filter(|span| base(&catalog.timelines[&span.timeline], request.target).is_some())
        .collect();
    // Each history has a revision at most once, and a cluster that started empty does not have it yet.
    if let Target::Revision(revision) = request.target
        && rivals.iter().any(|span| span.end.revision >= revision)
    {
        rivals.retain(|span| span.end.revision >= revision);
    }
    let newest = rivals.pop().ok_or(Error::TooOld(oldest.begin))?;
    for older in rivals.iter().rev() {
        if older.timeline.cluster != newest.timeline.cluster && newest.timeline.started_ms < older.end.time_ms
        {
            return Err(PlanError::SeveralClusters(older.timeline.cluster, newest.timeline.cluster).into());
        }
        // At one time, a cluster had only one state, even if that was empty.
        let is_ambiguous =
            !matches!(request.target, Target::Time(_)) && newest.begin.revision < older.end.revision;
        if is_ambiguous && !RestoreBug::TrustsNewestTimeline.is_on() {
            return Err(Error::Choice {
                older: older.timeline,
                end: older.end,
                newer: newest.timeline,
                begin: newest.begin,
            });
        }
    }
    Ok(newest.timeline)
}

/// Returns how `reached` falls short of the request, if it is the last state of `timeline` that can be restored before
/// the target.
pub fn shortfall(
    catalog: &Catalog,
    timeline: Timeline,
    request: &Request,
    reached: Point,
) -> Option<Shortfall> {
    let (is_reached, is_near_end) = match request.target {
        Target::Latest => (false, true),
        Target::Time(time_ms) => (
            reached.time_ms >= time_ms,
            reached.time_ms.saturating_add(IDLE_MAX_MS) >= time_ms,
        ),
        Target::Revision(revision) => (reached.revision >= revision, false),
    };
    let is_chosen = request.target == Target::Latest && request.timeline.is_some();
    let later = catalog
        .timelines
        .keys()
        .find(|later| **later > timeline && !is_chosen);
    let end = timeline_end(catalog, timeline).unwrap_or(reached);
    let cause = match later {
        _ if is_reached => return None,
        _ if end.index > reached.index && !RestoreBug::IgnoresGap.is_on() => Cause::Gap(end),
        Some(later) if !RestoreBug::IgnoresLaterTimeline.is_on() => Cause::LaterTimeline(*later),
        _ if is_near_end => return None,
        _ => Cause::End,
    };
    Some(Shortfall {
        reached,
        cause,
        faults: Vec::new(),
    })
}

/// The first and the last state that a timeline has objects of.
struct Span {
    timeline: Timeline,
    begin: Point,
    end: Point,
}

impl Span {
    fn new(timeline: Timeline, objects: &TimelineObjects) -> Option<Span> {
        Some(Span {
            timeline,
            begin: Point::at(objects.snapshots.first()?),
            end: end(objects)?,
        })
    }
}

/// Returns the newest snapshot before the target. No older one reaches further.
pub(crate) fn base(objects: &TimelineObjects, target: Target) -> Option<SnapshotName> {
    let is_before = |snapshot: &&SnapshotName| match target {
        Target::Latest => true,
        Target::Time(time_ms) => snapshot.time_ms <= time_ms,
        Target::Revision(revision) => snapshot.revision <= revision,
    };
    objects.snapshots.iter().rev().find(is_before).copied()
}

/// Returns the newest state that the unbroken log after a snapshot reaches.
pub(crate) fn reach(objects: &TimelineObjects, snapshot: &SnapshotName) -> Point {
    let mut ends = ranges(objects).into_iter().map(|(_, end)| end);
    let end = ends.find(|end| end.index >= snapshot.index);
    end.unwrap_or(Point::at(snapshot))
}

/// Returns the first and the last state of each unbroken range that can be restored, oldest first.
pub fn ranges(objects: &TimelineObjects) -> Vec<(Point, Point)> {
    let ranges = objects.restorable_ranges().into_iter().map(|range| {
        let end = Point {
            index: range.last_index,
            revision: range.last_revision,
            time_ms: range.last_time_ms,
        };
        (Point::at(&range.base), end)
    });
    ranges.collect()
}

/// Returns the states before and after each gap that a snapshot has closed. `with_end` adds a gap after the last one.
pub(crate) fn gaps(objects: &TimelineObjects, with_end: bool) -> Vec<(Point, Point)> {
    let ranges = ranges(objects);
    let next = ranges.iter().skip(1).map(|range| range.0);
    let next = next.chain(end(objects).filter(|_| with_end));
    let pairs = ranges.iter().map(|range| range.1).zip(next);
    pairs.filter(|(end, begin)| end.index < begin.index).collect()
}

/// Returns the newest state that any object of the timeline has, restorable or not.
pub(crate) fn timeline_end(catalog: &Catalog, timeline: Timeline) -> Option<Point> {
    end(catalog.timelines.get(&timeline)?)
}

fn end(objects: &TimelineObjects) -> Option<Point> {
    let segments = objects.segments.iter().map(|segment| Point {
        index: segment.last,
        revision: segment.revision,
        time_ms: segment.time_ms,
    });
    objects.snapshots.iter().map(Point::at).chain(segments).max()
}

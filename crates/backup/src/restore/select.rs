//! The decisions of a restore, without I/O: the timeline and the snapshot to use, and whether a state is the requested one.
//!
//! A missing end of the log is an error, but a single missing segment is only a warning, because a crash of the uploader
//! leaves one. A time well past the end of the backup is an error too: an idle cluster looks the same as a stopped backup.

use crate::restore::inventory::parse;
use crate::restore::{Error, MarkBug, RangeBug, RestoreBug, Result};
use crate::{
    Catalog, Conflict, Extent, PlanError, Point, Reader, Target, Timeline, TimelineObjects, Usage,
    format_time,
};
use std::fmt;
use support::seeded_bugs::seeded_bug;

/// The state to restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Request {
    /// The point in the history.
    pub target: Target,
    /// The only timeline to use.
    pub timeline: Option<Timeline>,
    /// If the target cannot be reached, the newest state before it is restored.
    pub accept_loss: bool,
    /// Time after the end of the newest timeline in which the caller assumes that there was no write.
    pub idle_ms: u64,
}

impl Request {
    /// Requests exactly this point, from any timeline.
    pub fn new(target: Target) -> Request {
        Request {
            target,
            timeline: None,
            accept_loss: false,
            idle_ms: 0,
        }
    }
}

/// The difference between a request and the state that can be restored.
#[derive(Clone, PartialEq, Debug)]
pub struct Shortfall {
    /// The newest state before the target that can be restored.
    pub(crate) reached: Point,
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
    /// The log lacks the entries before this index, which has a claim.
    Claimed(u64),
    /// The target is between these two times, and the times of the writes in between are unknown.
    Untimed(u64, u64),
    /// The target is after the end of the backup.
    End,
}

impl Shortfall {
    /// Returns whether the backup is complete, but ends before the target.
    pub fn is_after_end(&self) -> bool {
        self.cause == Cause::End && self.faults.is_empty()
    }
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
            Cause::Claimed(index) => write!(
                f,
                "the end of the log is missing: members have claimed entries up to {}",
                index - 1
            )?,
            Cause::Untimed(from_ms, to_ms) => write!(
                f,
                "the backup lacks the times of the writes between {} and {}, because their uploader was restarted or \
                 cut off; --to-revision reaches each of them",
                format_time(*from_ms),
                format_time(*to_ms)
            )?,
            Cause::End => write!(
                f,
                "the backup ends before the requested state, and cannot show whether writes followed"
            )?,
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

/// Lists a destination, and returns the timeline that a restore would use.
pub fn select_in(reader: &Reader, request: &Request) -> Result<Timeline> {
    let (catalog, usage) = parse(&reader.listing()?.into_iter().collect());
    select(&catalog, &usage, request)
}

/// Returns the timeline that has the requested state, or else the newest state before it.
#[seeded_bug(RestoreBug::TrustsNewestTimeline, Error::Choice {..} => continue)]
#[seeded_bug(MarkBug::IgnoresUse, Error::Contested {..} => continue)]
pub fn select(catalog: &Catalog, usage: &Usage, request: &Request) -> Result<Timeline> {
    let is_wanted = |timeline: &Timeline| request.timeline.is_none_or(|wanted| wanted == *timeline);
    let spans = catalog
        .timelines
        .iter()
        .filter(|(timeline, _)| is_wanted(timeline));
    let mut spans: Vec<Extent> = spans
        .filter_map(|(timeline, objects)| Extent::new(*timeline, objects))
        .collect();
    let oldest = spans.first().copied();
    spans.sort_by_key(|span| usage.rank(span.timeline));
    let Some(oldest) = oldest else {
        return Err(request
            .timeline
            .map_or(PlanError::Empty, PlanError::NoTimeline)
            .into());
    };
    let mut rivals: Vec<&Extent> = spans
        .iter()
        .filter(|span| catalog.timelines[&span.timeline].base(request.target).is_some())
        .collect();
    // Each history has a revision at most once, and a cluster that started empty does not have it yet.
    if let Target::Revision(revision) = request.target
        && rivals.iter().any(|span| span.end.revision >= revision)
    {
        rivals.retain(|span| span.end.revision >= revision);
    }
    let newest = rivals.pop().ok_or(Error::TooOld(oldest.begin))?;
    for older in rivals.iter().rev() {
        return Err(match usage.conflict(older, newest) {
            None => continue,
            Some(Conflict::SeveralClusters) => {
                PlanError::SeveralClusters(older.timeline.cluster, newest.timeline.cluster).into()
            }
            // At one time, a cluster had only one state, even if that was empty.
            Some(Conflict::LowerRevision) if matches!(request.target, Target::Time(_)) => continue,
            Some(Conflict::LowerRevision) => Error::Choice {
                older: older.timeline,
                end: older.end,
                newer: newest.timeline,
                begin: newest.begin,
            },
            Some(_) => Error::Contested {
                older: older.timeline,
                older_end: older.end,
                newer: newest.timeline,
                newer_end: newest.end,
            },
        });
    }
    Ok(newest.timeline)
}

/// Returns the shortfall of a restore to a time that has stopped at an entry whose time is unknown.
#[seeded_bug(MarkBug::TrustsLateTimes, return None)]
pub(crate) fn untimed(
    usage: &Usage,
    timeline: Timeline,
    target: Target,
    reached: Point,
) -> Option<Shortfall> {
    let Target::Time(time_ms) = target else {
        return None;
    };
    let (from_ms, to_ms) = usage.untimed_at(timeline, reached.index, time_ms)?;
    Some(Shortfall {
        reached,
        cause: Cause::Untimed(from_ms, to_ms),
        faults: Vec::new(),
    })
}

/// Returns how `reached` falls short of the request, if it is the last state of `timeline` that can be restored before
/// the target.
#[seeded_bug(RangeBug::IgnoresIdleSnapshot, range.last_index == reached.index => false)]
#[seeded_bug(RestoreBug::IgnoresGap, end.index > reached.index => false)]
#[seeded_bug(MarkBug::IgnoresClaims, usage.claimed(timeline) => 0)]
#[seeded_bug(RestoreBug::IgnoresLaterTimeline, usage.rank(**later) > usage.rank(timeline) => false)]
#[seeded_bug(RangeBug::AssumesIdleCluster, Cause::End => return None)]
pub fn shortfall(
    catalog: &Catalog,
    usage: &Usage,
    timeline: Timeline,
    request: &Request,
    reached: Point,
) -> Option<Shortfall> {
    let objects = catalog.timelines.get(&timeline);
    let range = objects.and_then(|objects| objects.restorable_range_at(reached.index));
    let reached = match range {
        // A later snapshot of the same state proves that there was no write until then.
        Some(range) if range.last_index == reached.index => Point {
            time_ms: reached.time_ms.max(range.last_time_ms),
            ..reached
        },
        _ => reached,
    };
    let (is_reached, is_near_end) = match request.target {
        Target::Latest => (false, true),
        Target::Time(time_ms) => (
            reached.time_ms >= time_ms,
            reached.time_ms.saturating_add(request.idle_ms) >= time_ms,
        ),
        Target::Revision(revision) => (reached.revision >= revision, false),
    };
    let is_chosen = request.target == Target::Latest && request.timeline.is_some();
    let later = catalog
        .timelines
        .keys()
        .filter(|later| {
            usage.rank(**later) > usage.rank(timeline) && !usage.outlives(timeline, **later) && !is_chosen
        })
        .min_by_key(|later| usage.rank(**later));
    // The segment of the newest claim can be on its way, but not the segments before it.
    let claimed = usage.claimed(timeline);
    let end = objects.and_then(TimelineObjects::listed_end).unwrap_or(reached);
    let cause = match later {
        _ if is_reached => return None,
        _ if end.index > reached.index => Cause::Gap(end),
        _ if claimed > end.index.max(reached.index).saturating_add(1) => Cause::Claimed(claimed),
        Some(later) => Cause::LaterTimeline(*later),
        _ if is_near_end => return None,
        _ => Cause::End,
    };
    Some(Shortfall {
        reached,
        cause,
        faults: Vec::new(),
    })
}

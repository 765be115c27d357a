//! Checks of a backup without a restore that is kept.

use crate::restore::inventory::Inventory;
use crate::restore::select::{select, shortfall};
use crate::restore::{Context, Error, Replay, Request, RestoreBug, Result};
use crate::{Catalog, KvHash, Object, Point, SegmentName, Target, Timeline, Usage};
use support::seeded_bugs::seeded_bug;

/// The extent of a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Depth {
    /// Checks in a listing that the log has no gap. Downloads nothing.
    Names,
    /// Also reads every object, replays the log, and compares the hashes of the keys with those of the members.
    Contents,
}

/// The result of a check.
#[derive(Clone, PartialEq, Debug)]
pub struct Verified {
    /// The newest state that can be restored.
    pub newest: Option<Point>,
    /// Its hash, if the contents were checked.
    pub hash: Option<KvHash>,
    /// Reasons why the newest state cannot be restored, and damaged objects.
    pub problems: Vec<String>,
    /// Gaps in the log that a later base snapshot has closed.
    pub old_gaps: Vec<String>,
    /// Whether one of the problems is that the operator must choose between timelines.
    pub needs_choice: bool,
}

/// Checks one timeline, or all.
pub fn verify(context: &Context<'_>, only: Option<Timeline>, depth: Depth) -> Result<Verified> {
    let mut inventory = Inventory::list(context)?;
    let mut request = Request::new(Target::Latest);
    request.timeline = only;
    let (mut known, mut usage) = (inventory.catalog(), inventory.usage());
    let mut verified = check_names(&known, &usage, &request)?;
    if !verified.problems.is_empty() || !verified.old_gaps.is_empty() {
        inventory.refresh()?;
        (known, usage) = (inventory.catalog(), inventory.usage());
        verified = check_names(&known, &usage, &request)?;
    }
    if depth == Depth::Names {
        return Ok(verified);
    }
    let newest = select(&known, &usage, &request).ok();
    let (timelines, mut missing) = (known.timelines.keys().copied(), None);
    for timeline in timelines.filter(|timeline| only.is_none_or(|only| only == *timeline)) {
        let replay = check_contents(context, &mut inventory, &known, timeline, &mut verified.problems)?;
        if Some(timeline) == newest {
            verified.newest = replay.as_ref().map(Replay::point);
            verified.hash = replay.as_ref().map(Replay::hash).transpose()?;
            let reached = verified.newest.filter(|_| verified.problems.is_empty());
            missing = reached.and_then(|reached| shortfall(&known, &usage, timeline, &request, reached));
        }
    }
    // The retention can have removed objects meanwhile.
    inventory.refresh()?;
    let damaged = inventory
        .damaged
        .iter()
        .filter(|(path, _)| inventory.is_listed(path));
    // Without its key, an object only looks like a gap.
    if !damaged.clone().any(|(_, reason)| crate::lacks_key(reason)) {
        verified
            .problems
            .extend(missing.map(|missing| missing.to_string()));
    }
    verified
        .problems
        .extend(damaged.map(|(path, reason)| format!("{path}: {reason}")));
    if verified.newest.is_none() && verified.problems.is_empty() {
        verified
            .problems
            .push("the base snapshots were deleted during the check".to_owned());
    }
    Ok(verified)
}

fn check_names(catalog: &Catalog, usage: &Usage, request: &Request) -> Result<Verified> {
    let mut verified = Verified {
        newest: None,
        hash: None,
        problems: Vec::new(),
        old_gaps: Vec::new(),
        needs_choice: false,
    };
    let selected = select(catalog, usage, request);
    let newest = selected.as_ref().ok().copied();
    match selected {
        Err(error @ (Error::Choice { .. } | Error::Contested { .. })) => {
            verified.needs_choice = true;
            verified.problems.push(error.to_string());
        }
        Err(error) => return Err(error),
        Ok(timeline) => {
            let ranges = catalog.timelines[&timeline].restorable_ranges();
            verified.newest = ranges.last().map(|range| range.end());
            let missing = verified
                .newest
                .and_then(|reached| shortfall(catalog, usage, timeline, request, reached));
            verified
                .problems
                .extend(missing.map(|missing| missing.to_string()));
        }
    }
    for (timeline, objects) in &catalog.timelines {
        if request.timeline.is_none_or(|only| only == *timeline) {
            let describe = |(end, begin)| format!("timeline {timeline} has a gap between {end} and {begin}");
            let mut gaps = objects.closed_gaps();
            if Some(*timeline) != newest && objects.restorable_to_end().is_none() {
                let last = objects.restorable_ranges().pop();
                gaps.extend(last.map(|range| range.end()).zip(objects.listed_end()));
            }
            verified.old_gaps.extend(gaps.into_iter().map(describe));
        }
    }
    Ok(verified)
}

/// Reads all objects of a timeline. Returns its newest state.
#[seeded_bug(RestoreBug::VerifiesOnlyNewest,
    &objects.snapshots[..] => &objects.snapshots[objects.snapshots.len().saturating_sub(1)..])]
fn check_contents(
    context: &Context<'_>,
    inventory: &mut Inventory<'_>,
    known: &Catalog,
    timeline: Timeline,
    problems: &mut Vec<String>,
) -> Result<Option<Replay>> {
    let objects = &known.timelines[&timeline];
    let mut advance = |inventory: &mut Inventory<'_>, replay: &mut Replay, last: u64| {
        match inventory.replay(replay, Target::Latest, last) {
            Err(error @ (Error::UnknownEntry(_) | Error::Mixed(_))) => problems.push(error.to_string()),
            result => drop(result?),
        }
        Ok::<_, Error>(())
    };
    let mut mismatches = Vec::new();
    let mut newest: Option<Replay> = None;
    for snapshot in &objects.snapshots[..] {
        let begun = Replay::begin(context, timeline, snapshot);
        let Some((replay, recorded)) = inventory.unless_damaged(begun)? else {
            continue;
        };
        let path = Object::Snapshot(timeline, *snapshot).path();
        let found = replay.hash()?;
        mismatches.extend(recorded.and_then(|recorded| compare(&path, "the snapshot", recorded, found)));
        if let Some(mut before) = newest.replace(replay) {
            advance(inventory, &mut before, snapshot.index)?;
            if before.applied() == snapshot.index {
                mismatches.extend(compare(
                    &path,
                    "the log up to this snapshot",
                    found,
                    before.hash()?,
                ));
            }
        }
    }
    if let Some(replay) = &mut newest {
        let last = objects.segments.iter().map(|segment| segment.last).max();
        advance(inventory, replay, last.unwrap_or_default())?;
    }
    problems.append(&mut mismatches);

    // These overlap others, or follow a gap.
    let is_unread = |name: &&SegmentName| {
        let path = Object::Segment(timeline, **name).path();
        !inventory.read.contains(&path) && !inventory.damaged.contains_key(&path)
    };
    let unread: Vec<SegmentName> = objects.segments.iter().filter(is_unread).copied().collect();
    for (_, entries) in context.reader.segments(timeline, &unread) {
        inventory.unless_damaged(entries.map_err(Error::from))?;
    }
    Ok(newest)
}

fn compare(object: &str, what: &str, expected: KvHash, found: KvHash) -> Option<String> {
    (found != expected).then(|| {
        format!(
            "{object}: {what} has hash {} at revision {}, expected hash {} at revision {}",
            found.hash, found.revision, expected.hash, expected.revision
        )
    })
}

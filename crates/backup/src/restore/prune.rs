//! Selects objects for an operator to delete: the expired ones of a timeline, or a whole timeline.
//!
//! Snapshots come first in each result, so that an interrupted deletion leaves no gap.

use crate::restore::inventory::parse;
use crate::restore::select::select;
use crate::restore::{Error, Request, RestoreBug, Result};
use crate::{
    Catalog, Conflict, Extent, Object, PlanError, Reader, SegmentName, SnapshotName, Target, Timeline, Usage,
};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// Returns the objects that no state within the retention needs, with their sizes. Considers only one timeline: `only`,
/// or the one that a restore of the newest state would use.
///
/// Reads the base snapshot that replaces them, and fails if it is damaged.
#[seeded_bug(RestoreBug::PruneTrustsClock, now_ms.min(end_ms) => now_ms)]
#[seeded_bug(RestoreBug::PruneTrustsBase, !expired.is_empty() => false)]
pub fn expired(
    reader: &Reader,
    only: Option<Timeline>,
    now_ms: u64,
    retention_ms: u64,
) -> Result<Vec<(Object, u64)>> {
    let listing = Listing::read(reader)?;
    let mut request = Request::new(Target::Latest);
    request.timeline = only;
    let timeline = select(&listing.catalog, &listing.usage, &request)?;
    let objects = &listing.catalog.timelines[&timeline];
    // History expires only if both clocks agree: that of this machine, and that of the newest restorable state.
    let ranges = objects.restorable_ranges();
    let end_ms = ranges.last().map_or(0, |range| range.last_time_ms);
    let now_ms = now_ms.min(end_ms);
    // A snapshot from a clock that was behind must not expire the younger ones before it.
    let is_old = |name: &&SnapshotName| name.time_ms <= now_ms.saturating_sub(retention_ms);
    let old = objects.snapshots.iter().take_while(is_old).count();
    let Some((base, before)) = objects.snapshots[..old].split_last() else {
        return Ok(Vec::new());
    };
    let segments = objects.segments.iter().filter(|name| name.last < base.index);
    let expired = listing.with_sizes(timeline, before, segments);
    if !expired.is_empty() {
        reader.snapshot(timeline, base, &mut std::io::sink())?;
    }
    Ok(expired)
}

/// Returns all objects of a timeline that a later one has replaced, with their sizes.
///
/// Reads the objects that restore the newest state of the last timeline, and fails if one is damaged or missing. Without
/// `accept_loss`, also fails if that timeline begins at a lower revision than `timeline` has reached.
#[seeded_bug(RestoreBug::RemovesUncontinuedTimeline, !accept_loss => false)]
#[seeded_bug(RestoreBug::RemovalTrustsSuccessor, reader.snapshot(..)? => ())]
#[seeded_bug(RestoreBug::RemovalTrustsSuccessor, kept.chain(..) => (Vec::new(), 0))]
pub fn whole_timeline(reader: &Reader, timeline: Timeline, accept_loss: bool) -> Result<Vec<(Object, u64)>> {
    let listing = Listing::read(reader)?;
    let timelines = &listing.catalog.timelines;
    let objects = timelines.get(&timeline).ok_or(PlanError::NoTimeline(timeline))?;
    let needed = |reason: String| Error::Needed { timeline, reason };
    let Some((&newer, kept)) = timelines
        .iter()
        .max_by_key(|(timeline, _)| listing.usage.rank(**timeline))
        .filter(|(newer, _)| **newer != timeline)
    else {
        return Err(needed(
            "it is the newest or the chosen one, and members can be uploading to it".to_owned(),
        ));
    };
    let (Some(range), Some(base)) = (kept.restorable_to_end(), kept.base(Target::Latest)) else {
        return Err(needed(format!(
            "timeline {newer} lacks a base snapshot or a part of its log"
        )));
    };
    let extents = Extent::new(timeline, objects).zip(Extent::new(newer, kept));
    let conflict = extents.and_then(|(older, newer)| listing.usage.conflict(&older, &newer));
    if conflict == Some(Conflict::BothInUse)
        || listing.usage.outlives(timeline, newer) && objects.snapshots.is_empty()
    {
        return Err(needed(format!(
            "it was in use beside timeline {newer}. Stop its cluster, and run `quorateutl backup choose` for the other one"
        )));
    }
    if let Some(end) = objects.listed_end() {
        if end.time_ms > range.last_time_ms.max(listing.usage.rank(newer).0) {
            return Err(needed(format!(
                "it reaches {end}, which is later than the end of timeline {newer}"
            )));
        }
        let begin = kept
            .restorable_ranges()
            .first()
            .map_or(range.begin(), |first| first.begin());
        if begin.revision < end.revision && !accept_loss {
            return Err(needed(format!(
                "it reaches {end}, but timeline {newer} begins at {begin}. Add --accept-loss to give up its writes"
            )));
        }
    }

    reader.snapshot(newer, &base, &mut std::io::sink())?;
    for (name, entries) in reader.segments(newer, &kept.chain(base.index).0) {
        let path = Object::Segment(newer, name).path();
        entries?.ok_or_else(|| needed(format!("{path} was deleted meanwhile; run the command again")))?;
    }
    Ok(listing.with_sizes(timeline, &objects.snapshots, &objects.segments))
}

struct Listing {
    catalog: Catalog,
    usage: Usage,
    sizes: BTreeMap<String, u64>,
}

impl Listing {
    fn read(reader: &Reader) -> Result<Listing> {
        let sizes = reader.listing()?.into_iter().collect();
        let (catalog, usage) = parse(&sizes);
        Ok(Listing {
            catalog,
            usage,
            sizes,
        })
    }

    fn with_sizes<'a>(
        &self,
        timeline: Timeline,
        snapshots: &[SnapshotName],
        segments: impl IntoIterator<Item = &'a SegmentName>,
    ) -> Vec<(Object, u64)> {
        let snapshots = snapshots.iter().map(|name| Object::Snapshot(timeline, *name));
        let segments = segments.into_iter().map(|name| Object::Segment(timeline, *name));
        let size = |object: &Object| self.sizes.get(&object.path()).copied().unwrap_or_default();
        let objects = snapshots.chain(segments);
        objects.map(|object| (object, size(&object))).collect()
    }
}

//! Deletes objects, each only after its replacement was listed and read.
//!
//! The uploader deletes in its own timeline, and in older ones with the same founding ID. So a timeline from before a
//! restore never expires, nor does one that was written while some members ran etcd.

use super::facts::Facts;
use super::lanes::Lanes;
use super::operation::{Lane, Operation};
use crate::bugs::{HistoryBug, UploadBug};
use crate::catalog::inventory::{Contents, Inventory, LISTING_DELAY, Verdict};
use crate::format::item::{Item, Kind};
use crate::{Catalog, SegmentName, SnapshotEvidence, Timeline, expired_objects};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which a replaced segment or claim stays, so that listings, restores and claims that have begun find it.
const GRACE: Duration = Duration::from_secs(60);
const _: () = assert!(super::log::POSITION_VALID.as_secs() + LISTING_DELAY.as_secs() < GRACE.as_secs());
/// Time after the end of a read for which a base snapshot counts as intact.
const READ_VALID: Duration = Duration::from_secs(60);
/// Time between two deletions of replaced objects.
const TIDY_INTERVAL: Duration = Duration::from_secs(10);
/// Time without a change after which the file of an upload is the remainder of a crash.
const PARTIAL_AGE_MS: u64 = 86_400_000;
/// Objects of one deletion, which is the limit of one request to S3.
const DELETE_MAX: usize = 1000;

#[derive(Default)]
pub(super) struct Cleanup {
    /// Whether there is news for the lanes `Expire` and `Tidy`.
    is_due: [bool; 2],
    /// The newest base snapshot, if it is read only to learn whether it is intact.
    newest: Option<Item>,
}

impl Cleanup {
    /// Makes both lanes look at the inventory again.
    pub(crate) fn wake(&mut self) {
        self.is_due = [true; 2];
    }

    /// Starts reads and deletions. Only the member that uploads calls this, with the timeline that it uploads to.
    pub(crate) fn poll(&mut self, facts: &Facts, lanes: &mut Lanes, timeline: Timeline, contents: &Contents) {
        // A member that does not know its founding cannot tell whether a marked timeline is its own.
        let is_marked = !facts.inventory.usage.marks(timeline).foundings.is_empty();
        if is_marked && !facts.is_own(timeline) {
            return;
        }
        for (at, lane) in [Lane::Expire, Lane::Tidy].into_iter().enumerate() {
            if !self.is_due[at] || lanes.is_running(lane) {
                continue;
            }
            self.is_due[at] = false;
            let is_ready = lanes.is_ready(lane);
            let operation = match lane {
                Lane::Expire => self
                    .read_newest(facts, timeline, contents, is_ready)
                    .or_else(|| is_ready.then(|| expire(facts, timeline))?),
                _ if is_ready => tidy(facts, timeline, contents),
                _ => None,
            };
            if let Some(operation) = operation {
                lanes.start(lane, operation);
            }
        }
    }

    /// Reads the newest base snapshot once, even while deletions are refused: every restore of a new state needs it.
    fn read_newest(
        &mut self,
        facts: &Facts,
        timeline: Timeline,
        contents: &Contents,
        is_ready: bool,
    ) -> Option<Operation> {
        let item = Kind::Snapshot(*contents.objects.snapshots.last()?).of(timeline);
        let known = facts.inventory.items.get(&item)?;
        let is_retry = self.newest == Some(item);
        if known.read.is_some() || known.listed.is_none() || (is_retry && !is_ready) {
            return None;
        }
        self.newest = Some(item);
        Some(Operation::Verify(item))
    }

    pub(crate) fn deleted(&mut self, lanes: &mut Lanes, lane: Lane, count: usize) {
        self.wake();
        if lane == Lane::Tidy && count < DELETE_MAX {
            lanes.pause(lane, TIDY_INTERVAL);
        }
    }
}

/// Returns the timelines in which this member may delete. Another one can be in use until a restore needs no choice.
#[seeded_bug(UploadBug::ExpiresOtherFounding, facts.inventory.is_undisputed(current) => true)]
#[seeded_bug(UploadBug::ExpiresOtherFounding, facts.is_own(*timeline) => true)]
fn owned(facts: &Facts, current: Timeline) -> Vec<Timeline> {
    let is_undisputed = facts.inventory.is_undisputed(current);
    let timelines = facts.inventory.timelines.keys().copied();
    let older = timelines.filter(|timeline| is_undisputed && *timeline < current && facts.is_own(*timeline));
    older.chain([current]).collect()
}

#[seeded_bug(UploadBug::TrustsReplacement, known.verdict() => None::<Verdict>)]
#[seeded_bug(UploadBug::TrustsReplacement, read.is_none_or(..) => false)]
fn expire(facts: &Facts, current: Timeline) -> Option<Operation> {
    let (mut catalog, owned) = (Catalog::default(), owned(facts, current));
    let items = facts.inventory.items.iter();
    for (item, _) in items.filter(|(item, known)| known.listed.is_some() && owned.contains(&item.timeline)) {
        let objects = catalog.timelines.entry(item.timeline).or_default();
        match item.kind {
            Kind::Segment(name) => objects.segments.push(name),
            Kind::Snapshot(name) => objects.snapshots.push(name),
            _ => {}
        }
    }
    let evidence = |timeline, name: &_| {
        let known = facts.inventory.items[&Kind::Snapshot(*name).of(timeline)];
        SnapshotEvidence {
            seen_for: facts.now - known.seen,
            stored_ms: known.listed.map(|(_, stored_ms)| stored_ms),
            is_unreadable: known.verdict().is_some_and(|verdict| verdict != Verdict::Intact),
        }
    };
    let (retention, interval) = (facts.options.retention, facts.options.snapshot_interval);
    let expiry = expired_objects(&catalog, facts.now_ms, retention, interval, evidence)?;
    let base = Item::from(expiry.base);
    let read = facts.inventory.items[&base].read;
    if read.is_none_or(|(_, then)| facts.now > then + READ_VALID) {
        return Some(Operation::Verify(base));
    }
    // Storage deletes a batch in any order, and a snapshot without its log would look like a gap.
    let items: Vec<Item> = expiry.objects.into_iter().map(Item::from).collect();
    let snapshots = items.partition_point(|item| matches!(item.kind, Kind::Snapshot(_)));
    let count = if snapshots > 0 { snapshots } else { items.len() };
    Some(Operation::Delete(items[..count.min(DELETE_MAX)].to_vec()))
}

/// Deletes merged pieces, old claims, answered requests, files of unfinished uploads, and the rest of timelines that have expired.
#[seeded_bug(UploadBug::TrustsReplacement, known(wide).verdict() => _.or(Some(Verdict::Intact)))]
#[seeded_bug(HistoryBug::DeletesRunningUpload, known.listed.is_some_and(is_abandoned) => true)]
fn tidy(facts: &Facts, current: Timeline, contents: &Contents) -> Option<Operation> {
    let known = |name: &SegmentName| facts.inventory.items[&Kind::Segment(*name).of(current)];
    let is_settled =
        |name: &SegmentName| known(name).listed.is_some() && facts.now >= known(name).seen + GRACE;
    let mut settled = contents.objects.clone();
    settled.segments.retain(is_settled);
    let mut doomed: Vec<(u64, Item)> = Vec::new();
    let mut replaced = settled.replaced_segments();
    replaced.sort();
    let mut kept = settled.segments.clone();
    kept.retain(|name| replaced.binary_search(name).is_err());
    for name in replaced.iter().take(DELETE_MAX) {
        let before = &kept[..kept.partition_point(|wide| wide.first <= name.first)];
        let Some(wide) = before.last().filter(|wide| wide.last >= name.last) else {
            continue;
        };
        match known(wide).verdict() {
            None => return Some(Operation::Verify(Kind::Segment(*wide).of(current))),
            Some(Verdict::Damaged | Verdict::Unreadable) => {}
            Some(Verdict::Intact) => doomed.push((name.first, Kind::Segment(*name).of(current))),
        }
    }
    let covered = settled.segments.iter().map(|name| name.last).max().unwrap_or(0);
    let owned = owned(facts, current);
    // Only the clock of the destination counts.
    let is_abandoned =
        |(_, stored_ms): (u64, u64)| stored_ms.saturating_add(PARTIAL_AGE_MS) <= contents.stored_ms;
    let items = facts.inventory.items.iter();
    for (item, known) in items.filter(|(item, _)| owned.contains(&item.timeline)) {
        let found = &facts.inventory.timelines[&item.timeline];
        let is_over = item.timeline < current && found.tail.is_none() && found.newest.is_none();
        let index = match item.kind {
            // The newest claim shows the end of the log even if its segment is lost.
            Kind::Claim(index)
                if item.timeline == current
                    && index <= covered
                    && index < facts.inventory.usage.claimed(current) =>
            {
                index
            }
            Kind::Request(name) if Some(name) < found.newest => name.index,
            Kind::Members(name) if is_replaced(facts, *item, found.members.map(Kind::Members)) => name.index,
            Kind::Untimed(span) if found.extent.is_some_and(|extent| span.last <= extent.begin.index) => {
                span.last
            }
            kind if kind.is_partial() && known.listed.is_some_and(is_abandoned) => 0,
            kind if kind.is_partial() => continue,
            // A choice still holds for the timelines that follow.
            Kind::Chosen(_) => continue,
            // The ID goes last, because it permits the other deletions.
            Kind::Founding(_) if is_over && !has_leftovers(&facts.inventory, item.timeline) => 0,
            Kind::Founding(_) => continue,
            _ if is_over => 0,
            _ => continue,
        };
        doomed.push((index, *item));
    }
    // Object Lock releases the oldest objects first.
    doomed.sort();
    doomed.truncate(DELETE_MAX);
    let items: Vec<Item> = doomed.into_iter().map(|(_, item)| item).collect();
    (!items.is_empty()).then_some(Operation::Delete(items))
}

fn has_leftovers(inventory: &Inventory, timeline: Timeline) -> bool {
    let mut items = inventory.items.keys();
    items.any(|item| item.timeline == timeline && !matches!(item.kind, Kind::Founding(_) | Kind::Chosen(_)))
}

/// Returns whether listings have shown the newest object of the kind of `item` for long enough to delete `item`.
fn is_replaced(facts: &Facts, item: Item, newest: Option<Kind>) -> bool {
    let newest = newest
        .map(|kind| kind.of(item.timeline))
        .filter(|newest| *newest != item);
    let known = newest.and_then(|newest| facts.inventory.items.get(&newest));
    known.is_some_and(|known| known.listed.is_some() && facts.now >= known.seen + GRACE)
}

//! Deletes objects, each only after its replacement was listed and read.

use super::{Lane, Machine, Operation};
use crate::bugs::{HistoryBug, UploadBug};
use crate::inventory::{LISTING_DELAY, Verdict};
use crate::item::{Item, Kind};
use crate::{Catalog, SegmentName, SnapshotEvidence, Timeline, expired_objects};
use std::time::Duration;

/// First pause after a failed deletion. It grows, because a bucket with Object Lock refuses for a long time.
pub(super) const RETRY: Duration = Duration::from_secs(60);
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
    pub is_due: [bool; 2],
    /// The newest base snapshot, if it is read only to learn whether it is intact.
    newest: Option<Item>,
}

impl Machine {
    pub(super) fn poll_cleanup(&mut self) {
        let Some(position) = self.position.filter(|_| self.contents().is_some()) else {
            return;
        };
        // A member that does not know its founding cannot tell whether a marked timeline is its own.
        let is_marked = !self.inventory.usage.marks(position.timeline).foundings.is_empty();
        if !self.is_uploading() || (is_marked && !self.is_own(position.timeline)) {
            return;
        }
        for (at, lane) in [Lane::Expire, Lane::Tidy].into_iter().enumerate() {
            if !self.cleanup.is_due[at] || self.is_running(lane) {
                continue;
            }
            self.cleanup.is_due[at] = false;
            let operation = match lane {
                Lane::Expire => self
                    .read_newest(position.timeline)
                    .or_else(|| self.expire(position.timeline)),
                _ => self.tidy(position.timeline),
            };
            if let Some(operation) = operation {
                self.start(lane, operation);
            }
        }
    }

    /// Reads the newest base snapshot once, even while deletions are refused: every restore of a new state needs it.
    fn read_newest(&mut self, timeline: Timeline) -> Option<Operation> {
        let item = Kind::Snapshot(*self.contents()?.objects.snapshots.last()?).of(timeline);
        let known = self.inventory.items.get(&item)?;
        let is_retry = self.cleanup.newest == Some(item);
        if known.read.is_some() || known.listed.is_none() || (is_retry && !self.is_ready(Lane::Expire)) {
            return None;
        }
        self.cleanup.newest = Some(item);
        Some(Operation::Verify(item))
    }

    /// Returns the timelines in which this member may delete. Another one can be in use until a restore needs no choice.
    fn owned(&self, current: Timeline) -> Vec<Timeline> {
        let is_undisputed = self.is_undisputed(current) || UploadBug::ExpiresOtherFounding.is_on();
        let older = self
            .inventory
            .timelines
            .range(..current)
            .map(|(timeline, _)| *timeline);
        let older =
            older.filter(|timeline| self.is_own(*timeline) || UploadBug::ExpiresOtherFounding.is_on());
        older.filter(|_| is_undisputed).chain([current]).collect()
    }

    fn expire(&self, current: Timeline) -> Option<Operation> {
        if !self.is_ready(Lane::Expire) {
            return None;
        }
        let (mut catalog, owned) = (Catalog::default(), self.owned(current));
        let listed = self
            .inventory
            .items
            .iter()
            .filter(|(_, known)| known.listed.is_some());
        for (item, _) in listed.filter(|(item, _)| owned.contains(&item.timeline)) {
            let objects = catalog.timelines.entry(item.timeline).or_default();
            match item.kind {
                Kind::Segment(name) => objects.segments.push(name),
                Kind::Snapshot(name) => objects.snapshots.push(name),
                _ => {}
            }
        }
        let evidence = |timeline, name: &_| {
            let known = self.inventory.items[&Kind::Snapshot(*name).of(timeline)];
            SnapshotEvidence {
                seen_for: self.now - known.seen,
                stored_ms: known.listed.map(|(_, stored_ms)| stored_ms),
                is_unreadable: known.verdict().is_some_and(|verdict| verdict != Verdict::Intact)
                    && !UploadBug::TrustsReplacement.is_on(),
            }
        };
        let (retention, interval) = (self.options.retention, self.options.snapshot_interval);
        let expiry = expired_objects(&catalog, self.now_ms, retention, interval, evidence)?;
        let base = Item::from(expiry.base);
        let read = self.inventory.items[&base].read;
        if read.is_none_or(|(_, then)| self.now > then + READ_VALID) && !UploadBug::TrustsReplacement.is_on()
        {
            return Some(Operation::Verify(base));
        }
        // Storage deletes a batch in any order, and a snapshot without its log would look like a gap.
        let items: Vec<Item> = expiry.objects.into_iter().map(Item::from).collect();
        let snapshots = items.partition_point(|item| matches!(item.kind, Kind::Snapshot(_)));
        let count = if snapshots > 0 { snapshots } else { items.len() };
        Some(Operation::Delete(items[..count.min(DELETE_MAX)].to_vec()))
    }

    /// Deletes merged pieces, old claims, answered requests, files of unfinished uploads, and the rest of timelines that have expired.
    fn tidy(&self, current: Timeline) -> Option<Operation> {
        let contents = self.contents().filter(|_| self.is_ready(Lane::Tidy))?;
        let known = |name: &SegmentName| self.inventory.items[&Kind::Segment(*name).of(current)];
        let is_settled =
            |name: &&SegmentName| known(name).listed.is_some() && self.now >= known(name).seen + GRACE;
        let mut settled = contents.objects.clone();
        settled.segments = contents
            .objects
            .segments
            .iter()
            .filter(is_settled)
            .copied()
            .collect();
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
                None if !UploadBug::TrustsReplacement.is_on() => {
                    return Some(Operation::Verify(Kind::Segment(*wide).of(current)));
                }
                Some(Verdict::Damaged | Verdict::Unreadable) => {}
                _ => doomed.push((name.first, Kind::Segment(*name).of(current))),
            }
        }
        let covered = settled.segments.iter().map(|name| name.last).max().unwrap_or(0);
        let owned = self.owned(current);
        for (item, known) in self
            .inventory
            .items
            .iter()
            .filter(|(item, _)| owned.contains(&item.timeline))
        {
            let found = &self.inventory.timelines[&item.timeline];
            let is_over = item.timeline < current && found.tail.is_none() && found.newest.is_none();
            let index = match item.kind {
                // The newest claim shows the end of the log even if its segment is lost.
                Kind::Claim(index)
                    if item.timeline == current
                        && index <= covered
                        && index < self.inventory.usage.claimed(current) =>
                {
                    index
                }
                Kind::Request(name) if Some(name) < found.newest => name.index,
                Kind::Members(name) if self.is_replaced(*item, found.members.map(Kind::Members)) => {
                    name.index
                }
                Kind::Untimed(span) if found.extent.is_some_and(|extent| span.last <= extent.begin.index) => {
                    span.last
                }
                // Only the clock of the destination counts.
                kind if kind.is_partial() => match known.listed {
                    Some((_, stored_ms))
                        if stored_ms.saturating_add(PARTIAL_AGE_MS) <= contents.stored_ms =>
                    {
                        0
                    }
                    _ if HistoryBug::DeletesRunningUpload.is_on() => 0,
                    _ => continue,
                },
                // A choice still holds for the timelines that follow.
                Kind::Chosen(_) => continue,
                // The ID goes last, because it permits the other deletions.
                Kind::Founding(_) if is_over && !self.has_leftovers(item.timeline) => 0,
                Kind::Founding(_) => continue,
                _ if is_over => 0,
                _ => continue,
            };
            doomed.push((index, *item));
        }
        // Object Lock releases the oldest objects first.
        doomed.sort();
        let items: Vec<Item> = doomed
            .into_iter()
            .take(DELETE_MAX)
            .map(|(_, item)| item)
            .collect();
        (!items.is_empty()).then_some(Operation::Delete(items))
    }

    fn has_leftovers(&self, timeline: Timeline) -> bool {
        let mut items = self.inventory.items.keys();
        items.any(|item| {
            item.timeline == timeline && !matches!(item.kind, Kind::Founding(_) | Kind::Chosen(_))
        })
    }

    /// Returns whether listings have shown the newest object of the kind of `item` for long enough to delete `item`.
    fn is_replaced(&self, item: Item, newest: Option<Kind>) -> bool {
        let newest = newest
            .map(|kind| kind.of(item.timeline))
            .filter(|newest| *newest != item);
        let known = newest.and_then(|newest| self.inventory.items.get(&newest));
        known.is_some_and(|known| known.listed.is_some() && self.now >= known.seen + GRACE)
    }

    pub(super) fn verified(&mut self, item: Item, verdict: Verdict) {
        self.inventory.read(self.now, item, verdict);
        self.cleanup.is_due = [true; 2];
        if verdict == Verdict::Damaged {
            self.failures += 1;
            tracing::warn!(
                object = item.path(),
                "an object of the continuous backup is damaged or missing"
            );
        }
    }

    pub(super) fn deleted(&mut self, lane: Lane, items: &[Item]) {
        self.inventory.deleted(items);
        self.cleanup.is_due = [true; 2];
        if lane == Lane::Tidy && items.len() < DELETE_MAX {
            self.pause(lane, TIDY_INTERVAL);
        }
    }
}

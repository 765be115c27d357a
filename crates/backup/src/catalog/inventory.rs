//! The objects that a member knows, from listings and from its own uploads.

use crate::applied::clock::SKEW_MAX_MS;
use crate::bugs::UploadBug;
use crate::format::item::{Item, Kind, Listed, MembersName};
use crate::{Conflict, Extent, RestorableRange, SegmentName, SnapshotName, Timeline, TimelineObjects, Usage};
use std::collections::BTreeMap;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time for which a listing may lack a new object. Network file systems cache directories.
pub(crate) const LISTING_DELAY: Duration = Duration::from_secs(10);

/// Result of reading an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    Intact,
    /// Damaged or missing.
    Damaged,
    /// Encrypted with a key that this member lacks, or written in a newer format.
    Unreadable,
}

/// An object. Times are monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Known {
    /// Time at which this member learned of it.
    pub(crate) seen: Duration,
    /// Size and time at the destination; `None` until a listing shows it.
    pub(crate) listed: Option<(u64, u64)>,
    pub(crate) read: Option<(Verdict, Duration)>,
    /// Whether the key of this member can read it; `None` until that is checked.
    pub(crate) has_key: Option<bool>,
    /// Start of the last listing that showed it.
    confirmed: Duration,
}

/// The contents of one timeline, without damaged objects.
#[derive(Default, Debug)]
pub(crate) struct Contents {
    pub(crate) objects: TimelineObjects,
    /// Segment with the highest index.
    pub(crate) tail: Option<SegmentName>,
    /// Newest unbroken range.
    pub(crate) range: Option<RestorableRange>,
    /// Includes damaged objects, because the selection of a restore does.
    pub(crate) extent: Option<Extent>,
    /// The key of this member cannot read all objects of the newest state.
    pub(crate) lacks_key: bool,
    /// Objects of the newest state whose key is unknown, oldest first.
    pub(crate) unchecked: Vec<Item>,
    /// Newest list of the members.
    pub(crate) members: Option<MembersName>,
    /// Newest base snapshot, even a damaged one.
    pub(crate) newest: Option<SnapshotName>,
    /// An operator waits for a base snapshot.
    pub(crate) is_requested: bool,
    /// The time goes back after the newest base snapshot.
    pub(crate) goes_back: bool,
    /// Latest time at which the destination stored an object, by its clock.
    pub(crate) stored_ms: u64,
}

#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) items: BTreeMap<Item, Known>,
    pub(crate) timelines: BTreeMap<Timeline, Contents>,
    pub(crate) usage: Usage,
    /// The timelines, lowest rank first.
    pub(crate) ranked: Vec<Timeline>,
}

impl Known {
    fn new(seen: Duration) -> Known {
        Known {
            seen,
            ..Known::default()
        }
    }

    pub(crate) fn verdict(&self) -> Option<Verdict> {
        self.read.map(|(verdict, _)| verdict)
    }
}

impl Contents {
    /// Returns the index of the last entry in the log; 0 if there is none.
    pub(crate) fn last(&self) -> u64 {
        self.tail.map_or(0, |tail| tail.last)
    }

    /// Returns the highest index of a segment or snapshot.
    pub(crate) fn end(&self) -> Option<u64> {
        self.tail
            .map(|tail| tail.last)
            .max(self.newest.map(|name| name.index))
    }

    /// Returns the time below which later entries must not be.
    pub(crate) fn end_ms(&self) -> u64 {
        let snapshot = self.newest.filter(|name| name.index >= self.last());
        let tail_ms = self.tail.map_or(0, |tail| tail.time_ms);
        tail_ms.max(snapshot.map_or(0, |name| name.time_ms))
    }
}

impl Inventory {
    /// Adds a listing that began at `started`. If it `is_complete`, removes the objects that it lacks.
    #[seeded_bug(UploadBug::IgnoresLostObjects, self.items.retain(..) => ())]
    pub(crate) fn listed(&mut self, now: Duration, started: Duration, rows: &[Listed], is_complete: bool) {
        for row in rows {
            let known = self.items.entry(row.item).or_insert(Known::new(now));
            if known.listed.is_some_and(|(bytes, _)| bytes != row.bytes) {
                known.read = None;
            }
            // A late request of another member can replace an object.
            if known
                .listed
                .is_some_and(|(_, stored_ms)| stored_ms != row.stored_ms)
            {
                known.has_key = None;
            }
            known.listed = Some((row.bytes, row.stored_ms));
            known.confirmed = known.confirmed.max(started);
        }
        if is_complete {
            self.items
                .retain(|_, known| known.confirmed >= started || known.seen + LISTING_DELAY > started);
        }
        self.summarize();
    }

    /// Adds an object whose upload the destination has confirmed.
    pub(crate) fn stored(&mut self, now: Duration, item: Item) {
        let mut known = Known::new(now);
        known.has_key = Some(true);
        self.items.insert(item, known);
        self.summarize();
    }

    pub(crate) fn deleted(&mut self, items: &[Item]) {
        for item in items {
            self.items.remove(item);
        }
        self.summarize();
    }

    pub(crate) fn read(&mut self, now: Duration, item: Item, verdict: Verdict) {
        if let Some(known) = self.items.get_mut(&item) {
            known.read = Some((verdict, now));
        }
        self.summarize();
    }

    pub(crate) fn keys_checked(&mut self, items: &[Item], unreadable: &[Item]) {
        for item in items {
            if let Some(known) = self.items.get_mut(item) {
                known.has_key = Some(!unreadable.contains(item));
            }
        }
        self.summarize();
    }

    /// Returns the timeline of the highest rank with a snapshot or a segment, and its last index.
    pub(crate) fn top(&self) -> Option<(Timeline, u64)> {
        let mut ranked = self.ranked.iter().rev();
        ranked.find_map(|timeline| Some((*timeline, self.timelines[timeline].end()?)))
    }

    /// Returns the timeline that a restore of the newest state prefers, and those that could be meant instead.
    pub(crate) fn candidates(&self) -> Option<(Extent, Vec<(Extent, Conflict)>)> {
        let ranked = self.ranked.iter().rev();
        let mut extents = ranked.filter_map(|timeline| self.timelines[timeline].extent);
        let newest = extents.next()?;
        let others = extents.filter_map(|older| Some((older, self.usage.conflict(&older, &newest)?)));
        Some((newest, others.collect()))
    }

    /// Returns two timelines between which a restore of the newest state asks for a choice. Prefers `own`.
    pub(crate) fn contest(&self, own: Option<Timeline>) -> Option<[Timeline; 2]> {
        let (newest, others) = self.candidates()?;
        let other = others.iter().map(|(other, _)| other.timeline);
        let other = other.max_by_key(|other| Some(*other) == own)?;
        Some([other, newest.timeline])
    }

    /// Returns whether a restore of the newest state uses this timeline without a choice.
    pub(crate) fn is_undisputed(&self, timeline: Timeline) -> bool {
        self.candidates()
            .is_some_and(|(newest, others)| newest.timeline == timeline && others.is_empty())
    }

    fn summarize(&mut self) {
        self.timelines.clear();
        let (mut requests, mut oldest) = (Vec::new(), BTreeMap::new());
        for (item, known) in &self.items {
            let contents = self.timelines.entry(item.timeline).or_default();
            let is_usable = known.verdict() != Some(Verdict::Damaged);
            if let Some((_, stored_ms)) = known.listed {
                contents.stored_ms = contents.stored_ms.max(stored_ms);
            }
            match item.kind {
                Kind::Members(name) => contents.members = Some(name),
                Kind::Segment(name) => {
                    if name.last > contents.last() {
                        contents.tail = Some(name);
                    }
                    contents.objects.segments.extend(is_usable.then_some(name));
                }
                Kind::Request(name) => requests.push((item.timeline, Some(name))),
                Kind::Snapshot(name) => {
                    oldest.entry(item.timeline).or_insert(name);
                    contents.newest = Some(name);
                    contents.objects.snapshots.extend(is_usable.then_some(name));
                }
                _ => {}
            }
        }
        for (timeline, contents) in &mut self.timelines {
            contents.range = contents.objects.restorable_ranges().pop();

            contents.is_requested = requests.contains(&(*timeline, contents.newest));
            let oldest = oldest.get(timeline).copied();
            let ends = TimelineObjects {
                snapshots: oldest.into_iter().chain(contents.newest).collect(),
                segments: contents.tail.into_iter().collect(),
                bytes: 0,
            };
            contents.extent = Extent::new(*timeline, &ends);
            let Some(base) = contents.objects.snapshots.last() else {
                continue;
            };
            contents.goes_back = goes_back(contents, base);
            let segments = contents.objects.segments.iter().copied();
            let log = segments.filter(|name| name.last > base.index).map(Kind::Segment);
            for kind in std::iter::once(Kind::Snapshot(*base)).chain(log) {
                match self.items[&kind.of(*timeline)].has_key {
                    None => contents.unchecked.push(kind.of(*timeline)),
                    Some(has_key) => contents.lacks_key |= !has_key,
                }
            }
        }
        self.usage = Usage::of(self.items.keys().copied());
        self.ranked = self.timelines.keys().copied().collect();
        self.ranked.sort_by_key(|timeline| self.usage.rank(*timeline));
    }
}

/// Returns whether the time goes back after a snapshot. A restore to a time stops at the first later entry, so only a new
/// snapshot makes the entries behind that one reachable.
fn goes_back(contents: &Contents, snapshot: &SnapshotName) -> bool {
    let Some(tail) = contents.tail.filter(|tail| tail.last > snapshot.index) else {
        return false;
    };
    let later = contents.objects.segments.iter();
    let later = later
        .filter(|name| name.last > snapshot.index)
        .map(|name| name.time_ms);
    later
        .chain([snapshot.time_ms])
        .any(|time_ms| time_ms > tail.time_ms.saturating_add(SKEW_MAX_MS))
}

//! Object storage, and a model of what its objects restore.

use crate::format::claim::Claim;
use crate::format::item::{Item, Kind, Listed};
use crate::{Catalog, Entry, Target, Timeline};
use std::collections::BTreeMap;
use std::time::Duration;

/// True time of day at the start.
pub(crate) const EPOCH_MS: u64 = 1_800_000_000_000;

#[derive(Clone)]
pub(crate) enum Content {
    Other,
    /// The file of an upload that ended with a crash two days earlier.
    Abandoned,
    Claim(Claim),
    Entries(Vec<Entry>),
}

#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) content: Content,
    pub(crate) at: Duration,
    pub(crate) is_damaged: bool,
    /// 0 if it is not encrypted.
    pub(crate) key: u8,
}

#[derive(Default)]
pub(crate) struct Store {
    pub(crate) objects: BTreeMap<Item, Stored>,
    /// Deleted objects that a stale listing still shows, and the times of their deletion.
    deleted: Vec<(Listed, Duration)>,
    /// Number of changes.
    pub(crate) version: u64,
}

pub(crate) fn time_ms(now: Duration) -> u64 {
    EPOCH_MS + now.as_millis() as u64
}

fn row(item: Item, stored: &Stored) -> Listed {
    Listed {
        item,
        bytes: if stored.is_damaged { 1 } else { 2 },
        stored_ms: match stored.content {
            Content::Abandoned => time_ms(stored.at) - 2 * 86_400_000,
            _ => time_ms(stored.at),
        },
    }
}

impl Stored {
    pub(crate) fn is_readable(&self, key: u8) -> bool {
        self.key == 0 || self.key == key
    }
}

impl Store {
    pub(crate) fn put(&mut self, at: Duration, item: Item, content: Content, is_damaged: bool) {
        self.version += 1;
        self.objects.insert(
            item,
            Stored {
                content,
                at,
                is_damaged,
                key: 0,
            },
        );
    }

    pub(crate) fn delete(&mut self, now: Duration, item: Item) {
        self.version += 1;
        self.deleted
            .retain(|(_, then)| now < *then + Duration::from_secs(10));
        let stored = self.objects.remove(&item);
        self.deleted
            .extend(stored.map(|stored| (row(item, &stored), now)));
    }

    /// Lists the objects as they were at an earlier time.
    pub(crate) fn list(&self, then: Duration, is_wanted: impl Fn(&Item) -> bool) -> Vec<Listed> {
        let present = self.objects.iter().filter(|(_, stored)| stored.at <= then);
        let deleted = self
            .deleted
            .iter()
            .filter(|(_, at)| *at > then)
            .map(|(row, _)| *row);
        let rows = present.map(|(item, stored)| row(*item, stored)).chain(deleted);
        rows.filter(|row| is_wanted(&row.item)).collect()
    }

    /// Returns for each timeline and index whether that state can be restored, without the code of the product.
    pub(crate) fn restorable(&self, trusts_snapshots: bool) -> BTreeMap<Timeline, Vec<bool>> {
        let mut found: BTreeMap<Timeline, [Vec<bool>; 2]> = BTreeMap::new();
        for (item, stored) in &self.objects {
            let (at, first, last) = match item.kind {
                Kind::Snapshot(name) if trusts_snapshots || !stored.is_damaged => (0, name.index, name.index),
                Kind::Segment(name) if !stored.is_damaged => (1, name.first, name.last),
                _ => continue,
            };
            let marks = found.entry(item.timeline).or_default();
            let len = marks[0].len().max(last as usize + 1);
            marks.iter_mut().for_each(|marks| marks.resize(len, false));
            marks[at][first as usize..=last as usize].fill(true);
        }
        let states = found.into_iter().map(|(timeline, [mut states, entries])| {
            for index in 1..states.len() {
                states[index] |= states[index - 1] && entries[index];
            }
            (timeline, states)
        });
        states.collect()
    }

    /// Returns the objects that a tool lists.
    pub(crate) fn listing(&self) -> Catalog {
        let mut catalog = Catalog::default();
        for item in self.objects.keys() {
            let objects = catalog.timelines.entry(item.timeline).or_default();
            match item.kind {
                Kind::Snapshot(name) => objects.snapshots.push(name),
                Kind::Segment(name) => objects.segments.push(name),
                _ => {}
            }
        }
        catalog
    }

    /// Returns the intact objects of a timeline.
    pub(crate) fn catalog(&self, timeline: Timeline) -> Catalog {
        let mut catalog = Catalog::default();
        let objects = catalog.timelines.entry(timeline).or_default();
        for (item, stored) in &self.objects {
            match item.kind {
                _ if item.timeline != timeline || stored.is_damaged => {}
                Kind::Snapshot(name) => objects.snapshots.push(name),
                Kind::Segment(name) => objects.segments.push(name),
                _ => {}
            }
        }
        catalog
    }

    /// Restores the only timeline of a catalog. Returns the index that is reached, and the time of the entry that ended the replay.
    pub(crate) fn restore(&self, catalog: &Catalog, target: Target) -> Option<(u64, Option<u64>)> {
        let (timeline, objects) = catalog.timelines.first_key_value()?;
        let mut reached = objects.base(target)?.index;
        for name in objects.chain(reached).0 {
            let Content::Entries(entries) = &self.objects[&Kind::Segment(name).of(*timeline)].content else {
                unreachable!("a segment has entries");
            };
            for entry in &entries[(reached + 1 - name.first) as usize..] {
                if matches!(target, Target::Time(time_ms) if entry.time_ms > time_ms) {
                    return Some((reached, Some(entry.time_ms)));
                }
                reached = entry.index;
            }
        }
        Some((reached, None))
    }
}

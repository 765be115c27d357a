//! The objects of a destination that is in use, without those that turned out to be unusable.

use crate::restore::continuity::{Names, is_other_history};
use crate::restore::{Context, Error, Event, MarkBug, Replay, Result};
use crate::{Catalog, Object, SegmentName, Target, Timeline, TimelineObjects, Usage};
use std::collections::{BTreeMap, BTreeSet};
use support::seeded_bugs::seeded_bug;

/// Parses the paths and sizes of a listing.
pub(crate) fn parse(sizes: &BTreeMap<String, u64>) -> (Catalog, Usage) {
    let catalog = Catalog::new(sizes.iter().map(|(path, bytes)| (&path[..], *bytes)));
    (catalog, Usage::new(sizes.keys().map(String::as_str)))
}

/// The newest listing, and the objects that could not be read.
pub(crate) struct Inventory<'a> {
    context: &'a Context<'a>,
    sizes: BTreeMap<String, u64>,
    /// The fault of each damaged object.
    pub(crate) damaged: BTreeMap<String, String>,
    /// Segments that were listed, but deleted before they were read.
    deleted: BTreeSet<String>,
    /// Segments that were read.
    pub(crate) read: BTreeSet<String>,
}

impl<'a> Inventory<'a> {
    pub(crate) fn list(context: &'a Context<'a>) -> Result<Inventory<'a>> {
        Ok(Inventory {
            context,
            sizes: context.reader.listing()?.into_iter().collect(),
            damaged: BTreeMap::new(),
            deleted: BTreeSet::new(),
            read: BTreeSet::new(),
        })
    }

    /// Lists again. A listing during a merge can lack both the small segments and their replacement.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        self.sizes = self.context.reader.listing()?.into_iter().collect();
        Ok(())
    }

    pub(crate) fn is_listed(&self, path: &str) -> bool {
        self.sizes.contains_key(path)
    }

    /// Returns the objects that are not known to be unusable.
    pub(crate) fn catalog(&self) -> Catalog {
        let all = self.sizes.iter().map(|(path, bytes)| (&path[..], *bytes));
        Catalog::new(
            all.filter(|(path, _)| !self.damaged.contains_key(*path) && !self.deleted.contains(*path)),
        )
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage::new(self.sizes.keys().map(String::as_str))
    }

    pub(crate) fn objects(&self, timeline: Timeline) -> TimelineObjects {
        self.catalog().timelines.remove(&timeline).unwrap_or_default()
    }

    /// Returns `None` for a damaged object, and excludes it from further use.
    pub(crate) fn unless_damaged<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(Error::Damaged { object, reason }) => {
                (self.context.report)(Event::Problem(format!("{object}: {reason}")));
                self.damaged.insert(object, reason);
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Describes the damaged objects.
    pub(crate) fn faults(&self) -> Vec<String> {
        let faults = self.damaged.iter();
        faults
            .map(|(object, reason)| format!("{object}: {reason}"))
            .collect()
    }

    /// Applies the log up to `target` and the index `last`, as far as usable segments reach. Returns whether an entry
    /// beyond these was seen.
    #[seeded_bug(MarkBug::JoinsAnyHistory, is_other_history(..) => false)]
    pub(crate) fn replay(&mut self, replay: &mut Replay, target: Target, last: u64) -> Result<bool> {
        let (context, timeline) = (self.context, replay.timeline());
        let mut is_fresh = false;
        while replay.applied() < last {
            let objects = self.objects(timeline);
            let ((mut chain, _), names) = (objects.chain(replay.applied()), Names::new(&objects.segments));
            chain.truncate(chain.partition_point(|segment| segment.last < last) + 1);
            if chain.is_empty() {
                if std::mem::replace(&mut is_fresh, true) {
                    break;
                }
                self.refresh()?;
                continue;
            }
            let progress = (context.progress)("replaying");
            let (mut done, all) = (0, chain.iter().map(|name| self.size(timeline, name)).sum());
            for (name, entries) in context.reader.linked_segments(timeline, &chain) {
                let path = Object::Segment(timeline, name).path();
                let Some(entries) = self.unless_damaged(entries.map_err(Error::from))? else {
                    break;
                };
                let Some(entries) = entries else {
                    self.deleted.insert(path);
                    is_fresh = false;
                    break;
                };
                self.read.insert(path.clone());
                if is_other_history(replay.head(), &entries, &names) {
                    return Err(Error::Mixed(path));
                }
                if replay.apply(&entries.content, target, last)? {
                    return Ok(true);
                }
                done += self.size(timeline, &name);
                progress(done, all);
            }
        }
        Ok(false)
    }

    fn size(&self, timeline: Timeline, name: &SegmentName) -> u64 {
        let path = Object::Segment(timeline, *name).path();
        self.sizes.get(&path).copied().unwrap_or_default()
    }
}

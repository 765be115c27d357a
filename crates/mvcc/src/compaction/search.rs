//! Finds out which watchers have missed a compacted change, so that the others can continue.
//!
//! The last change of a key up to the compacted revision is a put or a deletion. The store keeps such a put, because a
//! read at that revision returns it. A deletion has a tombstone until a compaction step moves it to the
//! [record of deletions](super::deletions). So puts cost a compaction nothing extra, and a search never has to wait for one.
//!
//! In return, a search reads the keys of the watched ranges, which the clients would otherwise have done with lists. It
//! reads each key once, however many ranges contain it, and leaves a range at the first change that its watchers have missed.

use super::deletions;
use super::floor::Floor;
use crate::format::meta::{CompactionProgress, StoreMeta};
use crate::format::{Row, version_key};
use crate::history::chains::KeyHistory;
use crate::{HistoryGapBug, Result, View};
use bytes::Bytes;
use model::{KeyRange, Revision, RevisionKey};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound;
use std::sync::Arc;
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// A search of one view for many watchers, in steps.
pub struct CompactedSearch {
    view: Arc<View>,
    /// Ordered by the start of their ranges.
    watchers: Vec<Watcher>,
    /// Number of watchers whose range the search has reached.
    reached: usize,
    /// Those of them that are undecided, the one that is furthest behind first. They leave when they come to the top.
    open: BinaryHeap<Reverse<(Revision, usize)>>,
    /// First key of the next step.
    position: Bytes,
}

struct Watcher {
    number: usize,
    range: KeyRange,
    next: Revision,
    has_missed: bool,
    /// A single key whose last change is known does not need the record of deletions, and is spared its merged spans.
    is_known: bool,
}

impl CompactedSearch {
    /// Begins a search for watchers, each of which is a range and the first revision that it has not seen.
    pub fn new(view: Arc<View>, watchers: impl Iterator<Item = (KeyRange, Revision)>) -> CompactedSearch {
        let mut watchers = Vec::from_iter(watchers.enumerate().map(|(number, (range, next))| Watcher {
            number,
            range,
            next,
            has_missed: false,
            is_known: false,
        }));
        watchers.sort_by(|one, other| one.range.start().cmp(other.range.start()));
        CompactedSearch {
            view,
            watchers,
            reached: 0,
            open: BinaryHeap::new(),
            position: Bytes::new(),
        }
    }

    /// Reads up to `keys` keys. At the end, returns for each watcher whether it may have missed a change up to and
    /// including the view's compacted revision.
    pub fn step(&mut self, mut keys: usize) -> Result<Option<Vec<bool>>> {
        let view = self.view.clone();
        let rows = &*view.snapshot;
        let Floor(floor) = Floor::load(rows, &StoreMeta::load(rows)?, &CompactionProgress::load(rows)?)?;
        while keys > 0 {
            match (self.open.peek(), self.watchers.get(self.reached)) {
                (Some(&Reverse((_, leader))), _) => self.read_range(&view, leader, floor, &mut keys)?,
                (None, Some(watcher)) => {
                    self.position = watcher.range.start().clone();
                    self.reach(&self.position.clone(), floor);
                }
                (None, None) => return self.finish().map(Some),
            }
        }
        Ok(None)
    }

    /// Opens the ranges that begin at `key` or before.
    fn reach(&mut self, key: &[u8], floor: Revision) {
        while let Some(watcher) = self
            .watchers
            .get_mut(self.reached)
            .filter(|it| &it.range.start()[..] <= key)
        {
            watcher.has_missed = watcher.next <= floor;
            if !watcher.has_missed {
                self.open.push(Reverse((watcher.next, self.reached)));
            }
            self.reached += 1;
        }
    }

    /// Reads the range of the top watcher, for all watchers, until that one is decided or `keys` are used up.
    #[seeded_bug(HistoryGapBug::InnerRangeOverlooked, self.reach(key, floor) => ())]
    fn read_range(&mut self, view: &View, leader: usize, floor: Revision, keys: &mut usize) -> Result<()> {
        let (range, from) = (self.watchers[leader].range.clone(), self.position.clone());
        if !range.contains(&from) {
            self.open.pop();
            return Ok(());
        }
        let mut history = KeyHistory::new(&view.reader());
        let mut cursor = view
            .snapshot
            .scan(ColumnFamily::Current, (Bound::Included(&from), range.bounds().1))?;
        while let Some((key, row)) = cursor.next()? {
            self.reach(key, floor);
            if let Some(change) = last_change(view, &mut history, key, &Row::parse(row)?)? {
                self.note_change(key, change);
            }
            *keys -= 1;
            if *keys == 0 || self.watchers[leader].has_missed {
                self.advance(successor(key), floor);
                return Ok(());
            }
        }
        *keys -= 1;
        match range {
            KeyRange::Single(key) => self.advance(successor(&key), floor),
            KeyRange::Interval(_, end) => self.advance(end, floor),
            KeyRange::From(_) => {
                // No keys are left for any range.
                let last = self.watchers[self.watchers.len() - 1].range.start().clone();
                self.advance(last, floor);
                self.open.clear();
            }
        }
        Ok(())
    }

    fn advance(&mut self, position: Bytes, floor: Revision) {
        self.reach(&position, floor);
        self.position = position;
    }

    fn note_change(&mut self, key: &[u8], change: Revision) {
        let reached = self.watchers[..self.reached].iter_mut().rev();
        for watcher in reached.take_while(|watcher| watcher.range.start() == key) {
            watcher.is_known = matches!(watcher.range, KeyRange::Single(_));
        }
        while let Some(&Reverse((_, top))) = self.open.peek().filter(|top| top.0.0 <= change) {
            self.open.pop();
            self.watchers[top].has_missed = self.watchers[top].range.contains(key);
        }
    }

    fn finish(&mut self) -> Result<Vec<bool>> {
        self.watchers.sort_unstable_by_key(|watcher| watcher.number);
        let mut has_missed = Vec::from_iter(self.watchers.iter().map(|watcher| watcher.has_missed));
        let undecided = self
            .watchers
            .iter()
            .filter(|watcher| !watcher.has_missed && !watcher.is_known);
        let undecided = undecided.map(|watcher| (watcher.number, &watcher.range, watcher.next));
        for number in deletions::missed_by(&*self.view.snapshot, undecided.collect())? {
            has_missed[number] = true;
        }
        Ok(has_missed)
    }
}

fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the last change of a key up to the compacted revision, unless that is a deletion without a tombstone.
#[seeded_bug(HistoryGapBug::ReplacedPutOverlooked, history.locate(..)? => None::<RevisionKey>)]
#[seeded_bug(HistoryGapBug::ReplacedTombstoneOverlooked, replaced_tombstone(..) => Ok(None))]
fn last_change(
    view: &View,
    history: &mut KeyHistory<'_>,
    key: &[u8],
    newest: &Row<'_>,
) -> Result<Option<Revision>> {
    let modified = newest.modified()?;
    if modified <= view.compacted {
        return Ok(Some(modified));
    }
    match history.locate(newest, view.compacted)? {
        Some(put) => Ok(Some(put.main)),
        None => replaced_tombstone(view, key),
    }
}

/// Returns the last deletion up to the compacted revision of a key that did not exist then, and has been put since.
fn replaced_tombstone(view: &View, key: &[u8]) -> Result<Option<Revision>> {
    let row_key = |main, sub| version_key::encode(key, RevisionKey { main, sub });
    let (newest, oldest) = (row_key(view.compacted, i64::MAX), row_key(Revision(0), 0));
    let bounds = (Bound::Included(&newest[..]), Bound::Included(&oldest[..]));
    let mut cursor = view.snapshot.scan(ColumnFamily::Versions, bounds)?;
    let found = cursor.next()?.map(|(row_key, _)| version_key::revision(row_key));
    Ok(found.transpose()?.map(|at| at.main))
}

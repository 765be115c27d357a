//! Finds the newest compacted change in a range, so that a watcher which has missed nothing can continue.
//!
//! The last change of a key up to the compacted revision is a put or a deletion. The store keeps such a put, because a
//! read at that revision returns it. A deletion has a tombstone until a compaction step moves it to the
//! [record of deletions](super::deletions). So puts cost a compaction nothing extra, and a search never has to wait for one.
//!
//! In return, a search reads the keys of its range once, which the client would otherwise have done with a list.

use super::deletions;
use super::floor::Floor;
use crate::format::meta::{CompactionProgress, StoreMeta};
use crate::format::{Row, version_key};
use crate::history::chains::KeyHistory;
use crate::{HistoryGapBug, Result, View};
use bytes::Bytes;
use model::{KeyRange, Revision, RevisionKey};
use seeded_bugs::seeded_bug;
use std::ops::Bound;
use storage::ColumnFamily;

/// A search in steps, each of which can read a newer view of the same store.
#[doc(hidden)]
pub struct CompactedSearch {
    range: KeyRange,
    /// The compacted revision at the first step.
    end: Option<Revision>,
    /// First key of the next step.
    next: Bytes,
    newest: Revision,
}

impl CompactedSearch {
    /// Begins a search.
    pub fn new(range: KeyRange) -> CompactedSearch {
        CompactedSearch {
            next: range.start().clone(),
            range,
            end: None,
            newest: Revision(0),
        }
    }

    /// Returns the range that is searched.
    pub fn range(&self) -> &KeyRange {
        &self.range
    }

    /// Returns the newest compacted revision found so far that may have changed the range.
    pub fn newest(&self) -> Revision {
        self.newest
    }

    /// Reads up to `keys` keys. At the end, returns a revision up to which the range had no change after
    /// [`CompactedSearch::newest`].
    #[seeded_bug(HistoryGapBug::LaterCompactionTrusted, Ok(Some(end)) => Ok(Some(view.compacted)))]
    pub fn step(&mut self, view: &View, keys: usize) -> Result<Option<Revision>> {
        let end = *self.end.get_or_insert(view.compacted);
        let rows = &*view.snapshot;
        let floor = Floor::load(rows, &StoreMeta::load(rows)?, &CompactionProgress::load(rows)?)?;
        self.newest = self.newest.max(floor.0);

        let (from, mut history) = (self.next.clone(), KeyHistory::new(&view.reader()));
        let mut cursor = rows.scan(
            ColumnFamily::Current,
            (Bound::Included(&from), self.range.bounds().1),
        )?;
        let (mut read, mut has_change) = (0, false);
        while let Some((key, row)) = cursor.next()? {
            if read == keys {
                self.next = Bytes::copy_from_slice(key);
                return Ok(None);
            }
            read += 1;
            let change = last_change(view, &mut history, key, &Row::parse(row)?)?;
            has_change |= change.is_some();
            self.newest = self.newest.max(change.unwrap_or_default());
        }
        // The record comes last, because it gets the tombstones that are removed between two steps. A single key with
        // a change does not need it, and is spared its merged spans.
        if !(has_change && matches!(self.range, KeyRange::Single(_))) {
            self.newest = self.newest.max(deletions::newest(rows, &self.range)?);
        }
        Ok(Some(end))
    }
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

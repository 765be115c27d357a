//! Finds the earlier versions of a key.
//!
//! Each log record names the version that it replaced, so the versions of a key form a chain from the newest one back
//! to its creation. The column family `versions` has entry points into these chains:
//!
//! - every deletion after which the key was created again, because a creation names no earlier version;
//! - landmarks, which keep each walk short. A row for every version would cost a put as much as its other rows together;
//! - for revisions that were written in format 2, every replaced version.
//!
//! A lookup enters at the oldest of these after the wanted revision, or at the newest version, and walks back from there.
//! Short chains whose links are all in memory (`history/index/`) need neither `versions` nor `log`.

use super::index::HistoryIndex;
use crate::format::kv::Fields;
use crate::format::{ALL_ROWS, LANDMARK_INTERVAL, LogRow, PreviousVersion, Row, first_key_of, version_key};
use crate::read::reader::Reader;
use crate::read::version::{LOG_LOOKUPS_MAX, missing_in_log};
use crate::{Error, MvccBug, Result};
use bytes::Bytes;
use model::{Revision, RevisionKey};
use std::ops::Bound;
use storage::{ColumnFamily, Cursor, Snapshot};
use support::seeded_bugs::seeded_bug;

/// Rows of one key that a lookup passes before it opens a cursor at the wanted revision instead.
const PASSED_ROWS_MAX: usize = 8;

/// Usual distances between two landmarks after the wanted revision at which the search for an entry point begins.
const GUESS_LANDMARKS: i64 = 2;

/// Links in memory that cost about as much as a search for an entry point.
const LINKS_FOLLOWED_MAX: usize = 24;

/// Lookups in one snapshot. They are cheapest in ascending order of keys.
pub(crate) struct KeyHistory<'a> {
    pub(crate) snapshot: &'a dyn Snapshot,
    index: &'a HistoryIndex,
    /// Reused, because a seek in an open cursor is cheaper than a new one.
    versions: Option<Box<dyn Cursor + 'a>>,
    /// `versions` has no rows from the first key up to the second one, or up to its end.
    gap: Option<(Bytes, Option<Bytes>)>,
    /// Number of reads so far.
    pub(crate) reads: u64,
}

impl<'a> KeyHistory<'a> {
    pub(crate) fn new(reader: &Reader<'a>) -> KeyHistory<'a> {
        KeyHistory {
            snapshot: reader.snapshot,
            index: reader.history_index,
            versions: None,
            gap: None,
            reads: 0,
        }
    }

    /// Returns the position of the version that a key had at a readable `revision`. `newest` is its row of `current`,
    /// and is newer than that.
    pub(crate) fn locate(&mut self, newest: &Row<'_>, revision: Revision) -> Result<Option<RevisionKey>> {
        let Some(mut at) = self.entry_point(newest, revision)? else {
            return Ok(None);
        };
        loop {
            match self.replaced_by(at)? {
                Some(earlier) if earlier.main > revision => at = earlier,
                // Either this is the wanted version, or the chain ends with the creation of the key. In that case the key
                // did not exist at `revision`. Had an earlier life of the key included `revision`, the walk would have
                // entered that life, at or before the deletion that ended it.
                found => return Ok(found),
            }
        }
    }

    /// Follows the chains from several entry points together. Returns the version of each key at `revision`.
    ///
    /// The index in memory keeps the length of a version in 16 bits. A returned length of 65,535 is therefore only a lower
    /// bound.
    #[seeded_bug(MvccBug::ChainsCutShort, earlier.at.main > revision => false)]
    pub(crate) fn locate_many(
        &self,
        entry_points: &[Option<RevisionKey>],
        revision: Revision,
    ) -> Result<Vec<Option<PreviousVersion>>> {
        let mut found = vec![None; entry_points.len()];
        let numbered = entry_points.iter().enumerate();
        let mut walking: Vec<(usize, RevisionKey)> =
            numbered.filter_map(|(chain, at)| Some((chain, (*at)?))).collect();
        while !walking.is_empty() {
            let mut step = std::mem::take(&mut walking);
            let mut follow = |chain: usize, replaced: Option<PreviousVersion>| match replaced {
                Some(earlier) if earlier.at.main > revision => {
                    walking.push((chain, earlier.at));
                }
                version => found[chain] = version,
            };
            step.retain(|(chain, at)| {
                let replaced = self.index.replaced_by(*at);
                replaced.map(|replaced| follow(*chain, replaced)).is_none()
            });
            // The versions on the way can be large, even if the newest and the wanted one are small.
            for part in step.chunks(LOG_LOOKUPS_MAX) {
                read_records(self.snapshot, part, |chain, at, record| {
                    follow(chain, replaced_in(at, record)?);
                    Ok(())
                })?;
            }
        }
        Ok(found)
    }

    /// Returns the change from which the chain leads to the version at `revision`; `None` if there was no such version.
    #[seeded_bug(MvccBug::DeletionsNotSearched, self.oldest_from(..)? => None)]
    pub(crate) fn entry_point(
        &mut self,
        newest: &Row<'_>,
        revision: Revision,
    ) -> Result<Option<RevisionKey>> {
        let fields = Fields::parse(newest.kv)?;
        let existed = newest.is_live() && fields.create <= revision.0;
        let last = RevisionKey {
            main: Revision(fields.modified),
            sub: newest.sub,
        };
        if existed && fields.version <= LANDMARK_INTERVAL {
            return Ok(Some(last));
        }
        if let Some(first) = self.first_change_after(last, revision) {
            return Ok(Some(first));
        }
        let from = first_key_of(revision.next());
        if existed && let Some(entry) = self.oldest_near(&fields, from)? {
            return Ok(Some(entry));
        }
        let entry = self.oldest_from(fields.key, from)?;
        Ok(entry.or((existed || !newest.is_live()).then_some(last)))
    }

    /// Returns the change that replaced the version at `revision`, if a few links in memory lead there from `at`.
    #[seeded_bug(
        MvccBug::CreationEndsSearch,
        self.index.replaced_by(at)??
            => match self.index.replaced_by(at)? { Some(it) => it, None => return Some(at) }
    )]
    fn first_change_after(&self, mut at: RevisionKey, revision: Revision) -> Option<RevisionKey> {
        for _ in 0..LINKS_FOLLOWED_MAX {
            // If the chain ends with a creation, an earlier life of the key may include `revision`.
            let earlier = self.index.replaced_by(at)??;
            if earlier.at.main <= revision {
                return Some(at);
            }
            at = earlier.at;
        }
        None
    }

    /// Returns the position of the last change of a key before `before`, which is above the compacted revision.
    pub(crate) fn change_before(&mut self, key: &[u8], before: RevisionKey) -> Result<Option<RevisionKey>> {
        let Some(row) = self.snapshot.get(ColumnFamily::Current, key)? else {
            return Ok(None);
        };
        let mut at = Row::parse(&row)?.at()?;
        if at >= before {
            at = self.oldest_from(key, before)?.unwrap_or(at);
        }
        while at >= before {
            match self.predecessor(key, at)? {
                Some(earlier) => at = earlier,
                None => return Ok(None),
            }
        }
        Ok(Some(at))
    }

    /// Returns the position of the change of `key` before the one at `at`, which is above the compacted revision.
    pub(crate) fn predecessor(&mut self, key: &[u8], at: RevisionKey) -> Result<Option<RevisionKey>> {
        if let Some(replaced) = self.replaced_by(at)? {
            return Ok(Some(replaced));
        }
        let own = version_key::encode(key, at);
        let mut cursor = self
            .snapshot
            .scan(ColumnFamily::Versions, (Bound::Excluded(&own), Bound::Unbounded))?;
        let found = cursor
            .next()?
            .filter(|(row_key, _)| row_key.starts_with(prefix_of(&own)));
        found
            .map(|(row_key, _)| version_key::revision(row_key))
            .transpose()
    }

    fn replaced_by(&mut self, at: RevisionKey) -> Result<Option<RevisionKey>> {
        if let Some(replaced) = self.index.replaced_by(at) {
            return Ok(replaced.map(|replaced| replaced.at));
        }
        self.reads += 1;
        let record = self.snapshot.get(ColumnFamily::Log, &at.encode())?;
        let record = record.ok_or_else(|| missing_in_log(at))?;
        Ok(replaced_in(at, &LogRow::parse(&record)?)?.map(|replaced| replaced.at))
    }

    /// Like [`KeyHistory::oldest_from`], if that entry point is where it would be had the key changed at a steady rate.
    /// Reaching it from a later one costs a fraction of a step backward in an LSM tree.
    fn oldest_near(&mut self, newest: &Fields<'_>, from: RevisionKey) -> Result<Option<RevisionKey>> {
        let spacing = (newest.modified - newest.create) / (newest.version / LANDMARK_INTERVAL).max(1);
        let start = from
            .main
            .0
            .saturating_add(spacing.saturating_mul(GUESS_LANDMARKS));
        if start >= newest.modified {
            return Ok(None);
        }
        let last = version_key::encode(newest.key, from);
        let cursor = self.seek(&version_key::encode(newest.key, first_key_of(Revision(start))))?;
        let mut oldest = None;
        for _ in 0..PASSED_ROWS_MAX {
            match cursor.next()? {
                Some((row_key, _)) if row_key <= &last[..] => oldest = Some(version_key::revision(row_key)?),
                _ => return Ok(oldest),
            }
        }
        Ok(None)
    }

    fn seek(&mut self, row_key: &[u8]) -> Result<&mut Box<dyn Cursor + 'a>> {
        self.reads += 1;
        let cursor = match &mut self.versions {
            Some(cursor) => cursor,
            none => none.insert(self.snapshot.scan(ColumnFamily::Versions, ALL_ROWS)?),
        };
        cursor.seek(row_key)?;
        Ok(cursor)
    }

    /// Returns the oldest entry point of `key` at or after `from`.
    fn oldest_from(&mut self, key: &[u8], from: RevisionKey) -> Result<Option<RevisionKey>> {
        let last = version_key::encode(key, from);
        let prefix = last.slice_ref(prefix_of(&last));
        if let Some((start, end)) = &self.gap
            && *start <= prefix
            && end.as_ref().is_none_or(|end| *end > last)
        {
            return Ok(None);
        }
        let cursor = self.seek(&prefix)?;
        let mut oldest = None;
        for _ in 0..PASSED_ROWS_MAX {
            match cursor.next()? {
                Some((row_key, _)) if row_key <= &last[..] => oldest = Some(version_key::revision(row_key)?),
                next => {
                    if oldest.is_none() {
                        let end = next.map(|(row_key, _)| Bytes::copy_from_slice(row_key));
                        self.gap = Some((prefix, end));
                    }
                    return Ok(oldest);
                }
            }
        }
        let bounds = (Bound::Included(&prefix[..]), Bound::Included(&last[..]));
        let mut cursor = self.snapshot.scan(ColumnFamily::Versions, bounds)?;
        let found = cursor.prev()?;
        found
            .map(|(row_key, _)| version_key::revision(row_key))
            .transpose()
    }
}

/// Returns the version that the record at `at` replaced.
fn replaced_in(at: RevisionKey, record: &LogRow<'_>) -> Result<Option<PreviousVersion>> {
    match record.replaced {
        Some(replaced) if replaced.at >= at => Err(Error::Corrupt(format!(
            "log record {}/{} replaces a later one",
            at.main, at.sub
        ))),
        replaced => Ok(replaced),
    }
}

/// Reads log records that must exist, in one lookup. Passes each to `visit` with the number that the caller gave it.
pub(crate) fn read_records(
    snapshot: &dyn Snapshot,
    wanted: &[(usize, RevisionKey)],
    mut visit: impl FnMut(usize, RevisionKey, &LogRow<'_>) -> Result<()>,
) -> Result<()> {
    if wanted.is_empty() {
        return Ok(());
    }
    let keys: Vec<[u8; RevisionKey::LEN]> = wanted.iter().map(|(_, at)| at.encode()).collect();
    let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let mut result = Ok(());
    snapshot.get_many(ColumnFamily::Log, &keys, &mut |position, record| {
        if result.is_ok() {
            let (number, at) = wanted[position];
            result = record.map_err(Error::from).and_then(|record| {
                let record = record.ok_or_else(|| missing_in_log(at))?;
                visit(number, at, &LogRow::parse(record)?)
            });
        }
    });
    result
}

/// Returns the part of a key in `versions` that all versions of the user key share.
fn prefix_of(row_key: &[u8]) -> &[u8] {
    &row_key[..row_key.len() - RevisionKey::LEN]
}

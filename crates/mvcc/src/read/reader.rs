//! Finds versions among the uncommitted changes, in `current`, or in the history.

use super::ReadMemory;
use super::deleted_runs::{DELETED_BEFORE_LOG_SCAN, is_empty};
use super::version::{Arena, Bounds, Order, VersionBytes, VersionRef, read_from_log};
use crate::counts::copies::CountHistory;
use crate::counts::index::KeyCountIndex;
use crate::counts::page_cache::PageCountCache;
use crate::format::Row;
use crate::history::chains::KeyHistory;
use crate::history::gaps::Gaps;
use crate::history::index::HistoryIndex;
use crate::history::old_versions::OldVersions;
use crate::write::overlay::{Overlay, Versions};
use crate::write::prefetched::PrefetchedRows;
use crate::{Kv, Result};
use bytes::Bytes;
use model::{KeyRange, Rejection, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow};
use storage::{ColumnFamily, Cursor, Snapshot};

/// Deleted keys in a row after which a scan tries to skip the rest. A seek costs more than a few rows.
pub(super) const DELETED_BEFORE_SKIP: u64 = 2;

/// A state of the store: a snapshot, overlaid with the uncommitted changes.
///
/// Every key that lived at a readable revision has a row in `current`, even if only a tombstone. So one scan of
/// `current` finds all keys of any revision, and only those that changed since need a lookup in the history.
pub(crate) struct Reader<'a> {
    pub snapshot: &'a dyn Snapshot,
    pub overlay: Option<&'a Overlay>,
    pub prefetched: Option<&'a PrefetchedRows>,
    pub counts: &'a KeyCountIndex,
    /// The same without the uncommitted changes.
    pub snapshot_counts: &'a KeyCountIndex,
    pub count_history: &'a CountHistory,
    pub history_index: &'a HistoryIndex,
    /// Set only if the reader has no uncommitted changes.
    pub page_counts: Option<&'a PageCountCache>,
    pub revision: Revision,
    pub compacted: Revision,
    /// Empty in a transaction that writes, whose result must be the same on a member that knows no gaps, such as etcd.
    pub gaps: &'a Gaps,
    /// Charged for the responses of ranges while they are collected.
    pub memory: Option<&'a dyn ReadMemory>,
}

impl<'a> Reader<'a> {
    /// Returns the revision that a request reads at. As in etcd, 0 and below mean the newest.
    pub(crate) fn resolve_revision(&self, revision: i64) -> Result<Revision> {
        match Revision(revision) {
            asked if asked > self.revision => Err(Rejection::FutureRevision.into()),
            Revision(..=0) => Ok(self.revision),
            asked if asked < self.compacted || self.gaps.contains(asked) => Err(Rejection::Compacted.into()),
            asked => {
                self.history_index.want(asked);
                Ok(asked)
            }
        }
    }

    /// Returns the row of `current`, including uncommitted changes.
    pub(crate) fn row(&self, key: &[u8]) -> Result<Option<Bytes>> {
        if let Some(versions) = self.uncommitted(key) {
            return Ok(Some(versions.newest().row.clone()));
        }
        match self.prefetched.and_then(|rows| rows.get(key)) {
            Some(row) => Ok(row),
            None => Ok(self.snapshot.get(ColumnFamily::Current, key)?),
        }
    }

    /// Returns the newest version of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Kv>> {
        let Some(row) = self.row(key)? else {
            return Ok(None);
        };
        let parsed = Row::parse(&row)?;
        let kv = parsed.is_live().then(|| self.version(&row, &parsed));
        kv.transpose()?.map(Kv::decode).transpose()
    }

    /// Returns the version in a row of `current` with its value. The row must not be a tombstone.
    pub(crate) fn version(&self, row: &Bytes, parsed: &Row<'_>) -> Result<Bytes> {
        match parsed.separated_kv_len {
            Some(_) => read_from_log(self.snapshot, parsed.at()?),
            None => Ok(row.slice_ref(parsed.kv)),
        }
    }

    /// Returns the version of a key at a readable revision.
    pub(crate) fn get_at(&self, key: &[u8], revision: Revision) -> Result<Option<VersionRef<'a>>> {
        if let Some(version) = self.uncommitted(key).and_then(|versions| versions.at(revision)) {
            return version.live();
        }
        let Some(row) = self.snapshot.get(ColumnFamily::Current, key)? else {
            return Ok(None);
        };
        let parsed = Row::parse(&row)?;
        if revision < self.revision && parsed.modified()? > revision {
            let at = KeyHistory::new(self).locate(&parsed, revision)?;
            let version = |at: RevisionKey| Ok(VersionRef::shared(read_from_log(self.snapshot, at)?, at.sub));
            return at.map(version).transpose();
        }
        let kv = || VersionBytes::Shared(row.slice_ref(parsed.kv));
        Ok(parsed
            .is_live()
            .then(|| VersionRef::of_row(kv(), &parsed, self.snapshot)))
    }

    /// Calls `visit` for the keys that are live at a readable `revision`, in the given order, until it breaks. Returns
    /// whether the scan completed.
    pub(crate) fn visit(
        &self,
        bounds: Bounds<'_>,
        order: Order,
        revision: Revision,
        mut visit: impl FnMut(&[u8], VersionRef<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<bool> {
        self.visit_rows(
            bounds,
            order,
            revision,
            DELETED_BEFORE_SKIP,
            #[inline(always)]
            |key, found| match found {
                Some(found) => visit(key, found),
                None => Ok(ControlFlow::Continue(())),
            },
        )
    }

    /// Like [`Reader::visit`], but also passes the keys that are not live, without a version. It may skip the rest of
    /// a run of them after the first `deleted_min`.
    pub(crate) fn visit_rows(
        &self,
        bounds: Bounds<'_>,
        order: Order,
        revision: Revision,
        deleted_min: u64,
        mut visit: impl FnMut(&[u8], Option<VersionRef<'_>>) -> Result<ControlFlow<()>>,
    ) -> Result<bool> {
        let mut may_skip = (revision >= self.revision).then_some(true);
        let (mut cursor, mut unread) = (self.snapshot.scan(ColumnFamily::Current, bounds)?, bounds);
        loop {
            let (mut deleted, mut rest) = (0u64, None);
            let is_complete = self.visit_every_row(
                &mut *cursor,
                unread,
                order,
                revision,
                #[inline(always)]
                |key, found| {
                    if found.is_some() {
                        deleted = 0;
                        return visit(key, found);
                    }
                    deleted += 1;
                    let flow = visit(key, None)?;
                    // Asks the index less and less often, in case the run has no chunk of its own yet.
                    let is_due = deleted == deleted_min || deleted > deleted_min && deleted.is_power_of_two();
                    if is_due && may_skip.is_none() && deleted >= DELETED_BEFORE_LOG_SCAN {
                        may_skip = Some(self.has_same_deleted_keys(bounds, revision)?);
                    }
                    if is_due && may_skip == Some(true) && flow.is_continue() {
                        rest = self.after_deleted(key, bounds, order);
                    }
                    Ok(rest.map_or(flow, |_| ControlFlow::Break(())))
                },
            )?;
            match rest {
                None => return Ok(is_complete),
                Some(rest) if is_empty(rest) => return Ok(true),
                Some(rest) => unread = rest,
            }
            match (order, unread.0) {
                (Order::Ascending, Bound::Included(next)) => cursor.seek(next)?,
                // A cursor seeks only forward.
                _ => cursor = self.snapshot.scan(ColumnFamily::Current, unread)?,
            }
        }
    }

    fn visit_every_row(
        &self,
        cursor: &mut dyn Cursor,
        bounds: Bounds<'_>,
        order: Order,
        revision: Revision,
        mut visit: impl FnMut(&[u8], Option<VersionRef<'_>>) -> Result<ControlFlow<()>>,
    ) -> Result<bool> {
        let mut resolver = VersionResolver::new(self, bounds, order, revision);
        let mut uncommitted = OverlayIter::new(self.overlay, bounds, order);
        loop {
            let row = order.advance(cursor)?;
            while let Some((key, versions)) = uncommitted.next_before(row.map(|(key, _)| key)) {
                if resolver.visit(key, Some(versions), None, &mut visit)?.is_break() {
                    return Ok(false);
                }
            }
            let Some((key, row)) = row else {
                return Ok(true);
            };
            if resolver
                .visit(key, uncommitted.next_if(key), Some(row), &mut visit)?
                .is_break()
            {
                return Ok(false);
            }
        }
    }

    /// Calls `visit` with the newest version of each key.
    pub(crate) fn scan(&self, range: &KeyRange, visit: &mut dyn FnMut(Kv) -> ControlFlow<()>) -> Result<()> {
        if let KeyRange::Single(key) = range {
            if let Some(kv) = self.get(key)? {
                let _ = visit(kv);
            }
            return Ok(());
        }
        let mut arena = Arena::default();
        self.visit(range.bounds(), Order::Ascending, self.revision, |_, found| {
            Ok(visit(Kv::decode(found.into_bytes(&mut arena)?)?))
        })?;
        Ok(())
    }

    fn uncommitted(&self, key: &[u8]) -> Option<&'a Versions> {
        self.overlay.and_then(|overlay| overlay.get(key))
    }
}

/// Iterator over uncommitted keys, to merge them into a scan of the committed ones.
struct OverlayIter<'a> {
    keys: Option<Box<dyn Iterator<Item = (&'a Bytes, &'a Versions)> + 'a>>,
    next: Option<(&'a Bytes, &'a Versions)>,
    order: Order,
}

impl<'a> OverlayIter<'a> {
    fn new(overlay: Option<&'a Overlay>, bounds: Bounds<'_>, order: Order) -> OverlayIter<'a> {
        let keys = overlay
            .filter(|overlay| !overlay.is_empty())
            .map(|overlay| overlay.range(bounds));
        let mut keys: Option<Box<dyn Iterator<Item = _>>> = match (keys, order) {
            (None, _) => None,
            (Some(keys), Order::Ascending) => Some(Box::new(keys)),
            (Some(keys), Order::Descending) => Some(Box::new(keys.rev())),
        };
        let next = keys.as_mut().and_then(Iterator::next);
        OverlayIter { keys, next, order }
    }

    /// Returns the next key if it comes before `row_key`. `None` is the end of the scan, after all keys.
    fn next_before(&mut self, row_key: Option<&[u8]>) -> Option<(&'a Bytes, &'a Versions)> {
        let (key, _) = self.next?;
        let due = row_key.is_none_or(|row_key| match self.order {
            Order::Ascending => &key[..] < row_key,
            Order::Descending => &key[..] > row_key,
        });
        if due { self.take() } else { None }
    }

    /// Returns the versions of the next key if that is `row_key`.
    fn next_if(&mut self, row_key: &[u8]) -> Option<&'a Versions> {
        let (key, _) = self.next?;
        if key == row_key {
            self.take().map(|(_, versions)| versions)
        } else {
            None
        }
    }

    fn take(&mut self) -> Option<(&'a Bytes, &'a Versions)> {
        let following = self.keys.as_mut().and_then(Iterator::next);
        std::mem::replace(&mut self.next, following)
    }
}

/// Selects the version of each key that is visible at `revision`.
struct VersionResolver<'a> {
    revision: Revision,
    newest: bool,
    snapshot: &'a dyn Snapshot,
    old: OldVersions<'a>,
}

impl<'a> VersionResolver<'a> {
    fn new(reader: &Reader<'a>, bounds: Bounds<'a>, order: Order, revision: Revision) -> VersionResolver<'a> {
        VersionResolver {
            revision,
            newest: revision >= reader.revision,
            snapshot: reader.snapshot,
            old: OldVersions::new(reader, bounds, order, revision),
        }
    }

    fn visit(
        &mut self,
        key: &[u8],
        uncommitted: Option<&Versions>,
        row: Option<&[u8]>,
        visit: &mut impl FnMut(&[u8], Option<VersionRef<'_>>) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let found = if let Some(version) = uncommitted.and_then(|versions| versions.at(self.revision)) {
            version.live()?
        } else if let Some(row) = row {
            let row = Row::parse(row)?;
            if !self.newest && row.modified()? > self.revision {
                self.old.version(key, &row)?
            } else {
                self.old.pass();
                let version = VersionRef::of_row(VersionBytes::Borrowed(row.kv), &row, self.snapshot);
                row.is_live().then_some(version)
            }
        } else {
            None
        };
        visit(key, found)
    }
}

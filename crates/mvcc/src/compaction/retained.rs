//! Tells the log records that compaction has kept from the obsolete ones that it leaves in `log`.
//!
//! Nothing stored says which are obsolete. As in a tracing garbage collector, a record is kept if something refers to
//! it: a row of `current`, or a record that compaction has not processed. Reads of keys only follow such references. So
//! this is needed only for scans of the whole log, and to purge it.

use super::revision_set::{RevisionSet, RevisionSetBuilder};
use crate::format::meta::CompactionProgress;
use crate::format::{ALL_ROWS, LogRow, Row, log_revision};
use crate::{MvccBug, Result, Sizes};
use model::{EventKind, Revision, RevisionKey};
use std::ops::Bound;
use storage::rows::RowVisitor;
use storage::{ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

/// The log records that compaction has not removed.
#[derive(Default)]
pub(crate) struct Retained {
    /// All records from this one on are retained.
    pub(crate) from: RevisionKey,
    /// The retained records before it, with their accounted sizes.
    pub(crate) older: RevisionSet,
}

impl Retained {
    /// Reads `current` and the log since the last compaction, unless `log` cannot have obsolete records.
    #[seeded_bug(MvccBug::ReplacedVersionPurged, at >= from => false)]
    #[seeded_bug(MvccBug::DeletionPurged, progress.has_removed_delete(at) => true)]
    pub(crate) fn find(snapshot: &dyn Snapshot) -> Result<Retained> {
        let progress = CompactionProgress::load(snapshot)?;
        if progress.reclaimed == 0 {
            return Ok(Retained::default());
        }
        let from = progress.first_unprocessed();
        let mut older = RevisionSetBuilder::default();
        let mut retain = |at: RevisionKey, kv_len: u64| match at < from {
            true => older.insert(at, Sizes::of_version(kv_len)),
            false => Ok(()),
        };
        let mut current = snapshot.scan(ColumnFamily::Current, ALL_ROWS)?;
        while let Some((_, row)) = current.next()? {
            let row = Row::parse(row)?;
            retain(row.at()?, row.kv_len())?;
        }
        // The deletions of the last processed revision stay, even if their keys exist again.
        let main = progress
            .job
            .map_or(Revision(progress.finished.0.max(0)), |job| job.next.main);
        let start = RevisionKey { main, sub: 0 }.encode();
        let mut log = snapshot.scan(ColumnFamily::Log, (Bound::Included(&start), Bound::Unbounded))?;
        while let Some((row_key, record)) = log.next()? {
            let at = log_revision(row_key)?;
            let LogRow { replaced, row, .. } = LogRow::parse(record)?;
            if let Some(replaced) = replaced.filter(|_| at >= from) {
                retain(replaced.at, replaced.kv_len)?;
            }
            if row.kind == EventKind::Delete && !progress.has_removed_delete(at) {
                retain(at, row.kv_len())?;
            }
        }
        Ok(Retained {
            from,
            older: older.build(),
        })
    }

    pub(crate) fn contains(&self, at: RevisionKey) -> bool {
        at >= self.from || self.older.contains(at)
    }
}

/// The rows of a store without its obsolete log records, for a copy to another engine. An engine that cannot purge would
/// keep those for ever.
pub struct NeededRows<'a> {
    snapshot: &'a dyn Snapshot,
    retained: Retained,
}

impl<'a> NeededRows<'a> {
    /// Finds the rows in `snapshot`, whose store must not be purged while they are used.
    pub fn find(snapshot: &'a dyn Snapshot) -> Result<NeededRows<'a>> {
        let retained = Retained::find(snapshot)?;
        Ok(NeededRows { snapshot, retained })
    }

    /// Passes the rows to `visitor`, in the order of [`storage::rows::visit`].
    pub fn visit(&self, visitor: &mut RowVisitor<'_>) -> Result<()> {
        for family in ColumnFamily::ALL {
            let mut cursor = self.snapshot.scan(family, ALL_ROWS)?;
            while let Some((key, value)) = cursor.next()? {
                if family != ColumnFamily::Log || self.retained.contains(log_revision(key)?) {
                    visitor(family, key, value)?;
                }
            }
        }
        Ok(())
    }
}

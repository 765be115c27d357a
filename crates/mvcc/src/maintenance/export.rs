//! Export of the history, for backups and etcd databases.

use crate::compaction::retained::Retained;
use crate::format::kv::key_field_len;
use crate::format::meta::CompactionProgress;
use crate::format::{ALL_ROWS, LogRow, log_revision};
use crate::{Error, MvccBug, Result, View};
use model::{EventKind, Revision, RevisionKey};
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

impl View {
    /// Calls `visit` for every stored version in revision order, with its encoded `mvccpb.KeyValue` as etcd stores it:
    /// for a delete, only the key. [`crate::Writer::import`] accepts the same format. Versions that are compacted but
    /// not removed yet are included.
    ///
    /// Stops at the first error of `visit`.
    #[seeded_bug(MvccBug::ObsoleteExported, retained.contains(at) => true)]
    pub fn export<E: From<Error>>(
        &self,
        mut visit: impl FnMut(RevisionKey, EventKind, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let retained = Retained::find(&*self.snapshot)?;
        let mut cursor = self
            .snapshot
            .scan(ColumnFamily::Log, ALL_ROWS)
            .map_err(Error::from)?;
        while let Some((row_key, row)) = cursor.next().map_err(Error::from)? {
            let at = log_revision(row_key)?;
            if !retained.contains(at) {
                continue;
            }
            let row = LogRow::parse(row)?.row;
            let kv = match row.kind {
                EventKind::Put => row.kv,
                EventKind::Delete => &row.kv[..key_field_len(row.kv)],
            };
            visit(at, row.kind, kv)?;
        }
        Ok(())
    }

    /// Returns the revision up to which compaction has removed all obsolete versions; [`Revision::NEVER_COMPACTED`] if
    /// there was no compaction.
    pub fn finished_compact_revision(&self) -> Result<Revision> {
        Ok(CompactionProgress::load(&*self.snapshot)?.finished)
    }
}

//! Size of the history in parts of the key space: the versions that are stored, but not live.

use crate::format::kv::Fields;
use crate::format::meta::CompactionProgress;
use crate::format::{LogRow, log_revision};
use crate::{Result, Sizes, View};
use model::{EventKind, Revision, RevisionKey};
use std::ops::{Bound, ControlFlow};
use storage::ColumnFamily;

impl View {
    /// Calls `visit` with the key and the accounted size of each replaced version and each deletion that compaction has
    /// not removed. Reads only the changes since the last compaction.
    pub fn visit_history_sizes(&self, visit: &mut dyn FnMut(&[u8], u64) -> ControlFlow<()>) -> Result<()> {
        self.visit_history_by_revision(&mut |_, _, key, bytes| visit(key, bytes))
    }

    /// Like [`View::visit_history_sizes`], but also passes the revision and the kind of each change, in order. A
    /// compaction to that revision frees a replaced version, and a later one frees a deletion.
    pub fn visit_history_by_revision(
        &self,
        visit: &mut impl FnMut(Revision, EventKind, &[u8], u64) -> ControlFlow<()>,
    ) -> Result<()> {
        let progress = CompactionProgress::load(&*self.snapshot)?;
        let main = Revision(progress.finished.0.max(0));
        let start = RevisionKey { main, sub: 0 }.encode();
        let bounds = (Bound::Included(&start[..]), Bound::Unbounded);
        let mut cursor = self.snapshot.scan(ColumnFamily::Log, bounds)?;
        while let Some((row_key, row)) = cursor.next()? {
            let at = log_revision(row_key)?;
            let LogRow { replaced, row, .. } = LogRow::parse(row)?;
            let is_compacted = at < progress.first_unprocessed();
            let replaced = replaced.filter(|_| !is_compacted).map(|version| version.kv_len);
            let is_deletion = row.kind == EventKind::Delete && !progress.has_removed_delete(at);
            let deletion = is_deletion.then_some(row.kv.len() as u64);
            let bytes = replaced.into_iter().chain(deletion).map(Sizes::of_version).sum();
            if visit(at.main, row.kind, Fields::parse(row.kv)?.key, bytes).is_break() {
                break;
            }
        }
        Ok(())
    }
}

//! Converts a store back to format 2, for a member that runs an earlier version.

use crate::compaction::retained::Retained;
use crate::format::kv::Fields;
use crate::format::meta::{CompactionProgress, STORE_META_KEY, StoreMeta};
use crate::format::{ALL_ROWS, LogRow, is_landmark, log_revision, version_key, version_kind};
use crate::{MvccBug, Result};
use model::{EventKind, Revision};
use seeded_bugs::seeded_bug;
use storage::{Backend, Batch, ColumnFamily};

const BATCH_OPS: usize = if cfg!(debug_assertions) { 4 } else { 10_000 };

/// Returns the format of the store in `backend`.
pub fn format_of(backend: &dyn Backend) -> Result<u8> {
    Ok(StoreMeta::load(&*backend.snapshot()?)?.format())
}

/// Converts the store in `backend`, which must not be open, to format 2, and flushes it. Does nothing to a store that has
/// this format. Every batch leaves a valid store, so an interrupted conversion can be repeated or abandoned.
#[seeded_bug(MvccBug::ObsoleteDowngraded, retained.contains(at) => true)]
pub fn downgrade(backend: &dyn Backend) -> Result<()> {
    crate::write::undo::roll_back(backend, crate::Options::default())?;
    let snapshot = backend.snapshot()?;
    let meta = StoreMeta::load(&*snapshot)?;
    if meta.upgraded_at.is_none() {
        return Ok(());
    }
    let retained = Retained::find(&*snapshot)?;
    let unprocessed = CompactionProgress::load(&*snapshot)?.first_unprocessed();
    let write = |mut batch: Batch, upgraded_at: Option<Revision>| {
        batch.put(
            ColumnFamily::Meta,
            STORE_META_KEY,
            StoreMeta { upgraded_at, ..meta }.encode(),
        );
        backend.write(batch)
    };
    let (mut batch, mut last) = (Batch::new(), Revision(0));
    let mut cursor = snapshot.scan(ColumnFamily::Log, ALL_ROWS)?;
    while let Some((row_key, record)) = cursor.next()? {
        let at = log_revision(row_key)?;
        if batch.ops().len() >= BATCH_OPS && at.main > last {
            write(std::mem::take(&mut batch), meta.upgraded_at.max(Some(last)))?;
        }
        last = at.main;
        if !retained.contains(at) {
            batch.delete(ColumnFamily::Log, row_key.to_vec());
        }
        if at < unprocessed || meta.is_dense(at.main) {
            continue;
        }
        let LogRow { replaced, row, .. } = LogRow::parse(record)?;
        let Fields { key, version, .. } = Fields::parse(row.kv)?;
        // The record that replaces it, if any, adds this row again.
        if is_landmark(row.kind, version, row.kv.len()) {
            batch.delete(ColumnFamily::Versions, version_key::encode(key, at));
        }
        if let Some(replaced) = replaced {
            batch.put(
                ColumnFamily::Versions,
                version_key::encode(key, replaced.at),
                version_kind(EventKind::Put),
            );
        }
    }
    write(batch, None)?;
    Ok(backend.flush()?)
}

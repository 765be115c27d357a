//! The revision up to which the store knows nothing about compacted changes.
//!
//! Its row repeats the compacted revision and the progress of the compaction, and is written with each change of those.
//! A release without [deletion records](super::deletions) leaves the row alone. The difference then shows that history
//! was removed without a record, whichever way the store has taken since.
//!
//! The floor rises whenever history is removed without a record, or replaced by another history. A high floor can only
//! cancel more watches. After a recovery that reuses revisions, nothing distinguishes a client of the lost history from one
//! of the new, so the floor is set a billion revisions ahead.
//!
//! A member remembers the names of about 8,000 deleted keys, and then merges neighbors into [spans](super::spans). To
//! resume watches, it reads the keys in their range, once for all that resume together.

use crate::format::meta::{CompactionProgress, StoreMeta};
use crate::{HistoryGapBug, Result};
use model::Revision;
use storage::{Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;

const FLOOR_KEY: &[u8] = b"mvcc/floor";

/// Revisions that a lost history may have used after a fork. Our own recoveries skip as many.
const LOST_REVISIONS_MAX: i64 = 1_000_000_000;

/// A watcher that needs this revision or an earlier one is canceled if that is compacted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Floor(pub(crate) Revision);

impl Floor {
    /// Clients learn the compacted revision by watching from revision 1, which therefore always fails.
    const LOWEST: Floor = Floor(Revision::EMPTY_STORE);

    #[seeded_bug(HistoryGapBug::OlderReleaseTrusted, stamp == expected => true)]
    pub(crate) fn load(
        rows: &dyn Snapshot,
        meta: &StoreMeta,
        progress: &CompactionProgress,
    ) -> Result<Floor> {
        let (row, expected) = (rows.get(ColumnFamily::Meta, FLOOR_KEY)?, stamp(meta, progress));
        let Some((revision, stamp)) = row.as_deref().and_then(<[u8]>::split_first_chunk) else {
            return Ok(Floor(Floor::LOWEST.0.max(meta.compacted)));
        };
        let revision = Revision(i64::from_be_bytes(*revision));
        Ok(Floor(if stamp == expected {
            revision
        } else {
            revision.max(meta.compacted)
        }))
    }

    pub(crate) fn save(self, meta: &StoreMeta, progress: &CompactionProgress, batch: &mut Batch) {
        let row = [&self.0.0.to_be_bytes()[..], &stamp(meta, progress)].concat();
        batch.put(ColumnFamily::Meta, FLOOR_KEY, row);
    }

    /// Returns the floor of a store that is set to `revision` from outside: by an import, or to make all clients reload.
    #[seeded_bug(HistoryGapBug::ImportIgnored, return Floor::LOWEST)]
    pub(crate) fn after_import(revision: Revision) -> Floor {
        Floor(revision)
    }

    /// Returns the floor of a store at `revision` whose next revisions a lost history has used too. Nothing tells the
    /// clients of the two histories apart, and those of the lost one must reload.
    #[seeded_bug(HistoryGapBug::ReusedRevisionsTrusted, return Floor(revision))]
    pub(crate) fn after_fork(revision: Revision) -> Floor {
        Floor(Revision(revision.0.saturating_add(LOST_REVISIONS_MAX)))
    }
}

fn stamp(meta: &StoreMeta, progress: &CompactionProgress) -> Vec<u8> {
    [&meta.compacted.0.to_be_bytes()[..], &progress.encode()].concat()
}

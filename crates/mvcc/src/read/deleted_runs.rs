//! Lets a scan of a recent revision skip deleted keys, so that it costs what its live keys cost.
//!
//! Every use of a lock leaves a tombstone under the same prefix until the next compaction. The key count index gives
//! long runs of them chunks of their own (`counts/splitter.rs`), and a chunk without keys need not be read.

use super::reader::Reader;
use super::version::{Bounds, Order};
use crate::format::kv::Fields;
use crate::format::{LogRow, first_key_of};
use crate::{DeletedKeysBug, Result};
use model::Revision;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use storage::ColumnFamily;
use support::seeded_bugs::seeded_bug;

/// Deleted keys in a row after which a scan of an old revision looks at the later changes, and how many of them.
pub(super) const DELETED_BEFORE_LOG_SCAN: u64 = if cfg!(debug_assertions) { 2 } else { 512 };
const LATER_CHANGES_MAX: usize = 256;

impl<'a> Reader<'a> {
    /// Returns whether the keys in `bounds` that are deleted now are known to have been so at an old `revision`.
    #[seeded_bug(DeletedKeysBug::OldRevisionSkips, return Ok(true))]
    pub(super) fn has_same_deleted_keys(&self, bounds: Bounds<'_>, revision: Revision) -> Result<bool> {
        // The log lacks the changes of a transaction, or has only some of them.
        if self.overlay.is_some() {
            return Ok(false);
        }
        let later = first_key_of(revision.next()).encode();
        let mut cursor = self
            .snapshot
            .scan(ColumnFamily::Log, (Included(&later[..]), Unbounded))?;
        for _ in 0..LATER_CHANGES_MAX {
            let Some((_, record)) = cursor.next()? else {
                return Ok(true);
            };
            let row = LogRow::parse(record)?.row;
            if !row.is_live() && RangeBounds::<[u8]>::contains(&bounds, Fields::parse(row.kv)?.key) {
                break;
            }
        }
        Ok(false)
    }

    /// Iterates over the keys that are live after an uncommitted put.
    pub(crate) fn uncommitted_live_keys(
        &self,
        bounds: Bounds<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a [u8]> + use<'a> {
        let uncommitted = self
            .overlay
            .map(|overlay| overlay.range(bounds))
            .unwrap_or_default();
        let live = uncommitted.filter(|(_, versions)| !versions.newest().is_tombstone());
        live.map(|(key, _)| &key[..])
    }

    /// Returns the part of `bounds` with which a scan can continue after the deleted `key`; `None` unless that key is in
    /// an empty chunk. The result may be [empty](is_empty).
    #[seeded_bug(DeletedKeysBug::LiveChunkSkipped, chunk.count > 0 => chunk.count > 1)]
    #[seeded_bug(DeletedKeysBug::UncommittedKeySkipped, skipped => NO_KEYS)]
    pub(super) fn after_deleted<'b>(&self, key: &[u8], bounds: Bounds<'b>, order: Order) -> Option<Bounds<'b>>
    where
        'a: 'b,
    {
        // Not the writer's counts: a request that takes a lock creates a key in the very chunk that it then reads.
        let chunk = self.snapshot_counts.bounds(key);
        if chunk.count > 0 {
            return None;
        }
        let (fence, end) = (&chunk.fence[..], chunk.end.map(|end| &end[..]));
        let skipped = match order {
            Order::Ascending => (Excluded(key), end.map_or(Unbounded, Excluded)),
            Order::Descending => (Included(fence), Excluded(key)),
        };
        let mut created = self.uncommitted_live_keys(skipped);
        Some(match order {
            Order::Ascending => match created.next().or(end) {
                Some(next) => (Included(next), bounds.1),
                None => NO_KEYS,
            },
            Order::Descending => (bounds.0, created.next_back().map_or(Excluded(fence), Included)),
        })
    }
}

const NO_KEYS: Bounds<'static> = (Included(&[]), Excluded(&[]));

/// Returns true for bounds that are inverted, or equal and not both inclusive.
pub(super) fn is_empty(bounds: Bounds<'_>) -> bool {
    match bounds {
        (Included(low), Included(high)) => low > high,
        (Included(low) | Excluded(low), Included(high) | Excluded(high)) => low >= high,
        (Unbounded, _) | (_, Unbounded) => false,
    }
}

//! Splits and merges the chunks of the key count index that a commit has changed, and writes their rows.

use super::index::KeyCountIndex;
use super::index_rows;
use super::splitter::Splitter;
use crate::read::reader::Reader;
use crate::read::version::Order;
use crate::{DeletedKeysBug, Error, Result};
use bytes::Bytes;
use model::RevisionKey;
use seeded_bugs::seeded_bug;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use storage::Batch;

/// The chunks with uncommitted changes, by fence.
#[derive(Default)]
pub(crate) struct ChangedChunks(BTreeMap<Bytes, Changes>);

#[derive(Clone, Copy, Default)]
struct Changes {
    /// Whether a key was created while the chunk was empty. It may be among any number of deleted ones.
    was_empty: bool,
    /// The highest [`draw`] of its deletions.
    draw: u32,
}

impl ChangedChunks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts the creation of `key`.
    pub(crate) fn create(&mut self, counts: &mut KeyCountIndex, key: &[u8]) -> Result<()> {
        let (fence, count) = counts.add(key, 1)?;
        self.0.entry(fence).or_default().was_empty |= count == 1;
        Ok(())
    }

    /// Counts the deletion of `key`.
    pub(crate) fn delete(&mut self, counts: &mut KeyCountIndex, key: &[u8], at: RevisionKey) -> Result<()> {
        let changes = self.0.entry(counts.add(key, -1)?.0).or_default();
        changes.draw = changes.draw.max(draw(at));
        Ok(())
    }

    /// Adds the rows of the changed chunks to `batch`, and returns the new index. `reader` shows the uncommitted changes.
    #[seeded_bug(DeletedKeysBug::NewKeyNotSeparated, changes.was_empty => false)]
    #[seeded_bug(DeletedKeysBug::RunsNotFound, is_drawn => false)]
    pub(crate) fn commit(self, reader: &Reader<'_>, chunk_keys: u64, batch: &mut Batch) -> Result<KeyCountIndex> {
        let mut index = Rebalancer {
            counts: reader.counts.clone(),
            reader,
            chunk_keys,
            batch,
        };
        for (fence, changes) in self.0 {
            // It may have been merged with an earlier one since.
            let chunk = index.counts.bounds(&fence);
            let (fence, count) = (chunk.fence.clone(), chunk.count);
            // A chunk is read once in as many deletions as it should have keys, so each of them costs a few rows.
            let is_drawn = u64::from(!changes.draw) * chunk_keys <= u32::MAX.into();
            if count == 0 {
                index_rows::put(index.batch, &fence, 0);
                index.merge_empty_neighbors(&fence);
            } else if is_drawn {
                let fence = index.merge_small_neighbors(fence);
                index.split(&fence)?;
            } else if changes.was_empty || count > 2 * chunk_keys {
                index.split(&fence)?;
            } else {
                index_rows::put(index.batch, &fence, count);
            }
        }
        if cfg!(debug_assertions) {
            index.counts.check_invariants();
        }
        Ok(index.counts)
    }
}

/// Returns an evenly distributed number for a deletion. A counter would be lost with each restart, and could fall into
/// step with clients that take turns.
fn draw(at: RevisionKey) -> u32 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |value: u64| (value ^ value >> 32).wrapping_mul(GOLDEN_RATIO);
    (mix(mix(mix(at.main.0 as u64) ^ at.sub as u64)) >> 32) as u32
}

struct Rebalancer<'a> {
    counts: KeyCountIndex,
    reader: &'a Reader<'a>,
    chunk_keys: u64,
    batch: &'a mut Batch,
}

impl Rebalancer<'_> {
    /// Reads the chunk at `fence`, and replaces it by the pieces that a [`Splitter`] chooses.
    fn split(&mut self, fence: &Bytes) -> Result<()> {
        let (chunk, keys) = (self.counts.bounds(fence), self.chunk_keys);
        // Splits for size only far above the limit for merges, so that a key that comes and goes causes neither.
        let keys_max = if chunk.count > 2 * keys { keys } else { 2 * keys };
        let (mut splitter, mut pieces) = (Splitter::new(fence.clone(), keys, keys_max), Vec::new());
        let end = chunk
            .end
            .map_or(Bound::Unbounded, |end| Bound::Excluded(&end[..]));
        let (reader, bounds) = (self.reader, (Bound::Included(&fence[..]), end));
        reader.visit_rows(bounds, Order::Ascending, reader.revision, keys, |key, found| {
            pieces.extend(splitter.push(key, found.is_some()));
            Ok(ControlFlow::Continue(()))
        })?;
        pieces.push(splitter.finish());
        if pieces.iter().map(|(_, count)| count).sum::<u64>() != chunk.count {
            return Err(Error::Corrupt(
                "key count index does not match the stored keys".into(),
            ));
        }
        if pieces.len() > 1 {
            self.counts.split(fence, &pieces);
        }
        for (fence, count) in &pieces {
            index_rows::put(self.batch, fence, *count);
        }
        for (fence, _) in pieces.iter().filter(|(_, count)| *count == 0) {
            self.merge_empty_neighbors(fence);
        }
        Ok(())
    }

    /// Lets the empty chunk at `fence` reach as far as possible.
    #[seeded_bug(DeletedKeysBug::EmptyChunksKept, return)]
    fn merge_empty_neighbors(&mut self, fence: &Bytes) {
        if let Some((next, 0)) = self.next(fence) {
            self.merge(&next);
        }
        if let Some((_, 0)) = self.counts.before(fence) {
            self.merge(fence);
        }
    }

    /// Merges the chunk at `fence` with those of its neighbors that fit. Returns its new fence. Its row is not written.
    fn merge_small_neighbors(&mut self, mut fence: Bytes) -> Bytes {
        if let Some((previous, count)) = self.counts.before(&fence)
            && count + self.counts.bounds(&fence).count <= self.chunk_keys
        {
            self.merge(&fence);
            fence = previous;
        }
        if let Some((next, count)) = self.next(&fence)
            && count + self.counts.bounds(&fence).count <= self.chunk_keys
        {
            self.merge(&next);
        }
        fence
    }

    /// Returns the fence and count of the chunk after the one at `fence`.
    fn next(&self, fence: &[u8]) -> Option<(Bytes, u64)> {
        let next = self.counts.bounds(fence).end?;
        Some((next.clone(), self.counts.bounds(next).count))
    }

    fn merge(&mut self, fence: &[u8]) {
        self.counts.merge(fence);
        index_rows::delete(self.batch, fence);
    }
}

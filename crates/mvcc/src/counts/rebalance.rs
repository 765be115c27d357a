//! Splits and merges the chunks of the key count index that a commit has changed, and writes their rows.
//!
//! Reading a chunk can be slow although it has few rows: after a compaction, the engine has to pass its own tombstones. So
//! no change always causes a read. A key that is created in an empty chunk gets a chunk of its own, whatever is around
//! it. Only a few changes, which are drawn by lot, read their surroundings and choose better fences.
//!
//! The memory of the index does not depend on that luck: no commit leaves more than [`chunks_max`] chunks.

use super::index::KeyCountIndex;
use super::index_rows;
use super::splitter::Splitter;
use crate::read::reader::Reader;
use crate::read::version::Order;
use crate::{DeletedKeysBug, Error, Result};
use bytes::Bytes;
use model::RevisionKey;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow};
use storage::Batch;
use support::seeded_bugs::seeded_bug;

/// Chunks on each side that are merged at most, and creations in empty chunks for each such attempt. Both are the same, so
/// that fragments disappear as fast as they appear.
const NEIGHBORS_MAX: u64 = 32;

/// Most keys of one commit that get their own chunks. More of them repay a read, and would be too many for one merge.
const SEPARATED_MAX: u64 = NEIGHBORS_MAX / 4;

/// Runs of deleted keys count as equally long from this many times the keys of a chunk.
const RUN_CHUNKS_MAX: u64 = 8;

/// Returns the most chunks for this many live keys: four times the usual number, and 16,384 for runs of deleted keys.
fn chunks_max(live_keys: u64, chunk_keys: u64) -> u64 {
    4 * (live_keys / chunk_keys + runs_max(chunk_keys))
}

/// Returns how many runs of deleted keys keep their chunks when all others are merged.
fn runs_max(chunk_keys: u64) -> u64 {
    4 * chunk_keys.min(NEIGHBORS_MAX).pow(2)
}

/// The chunks with uncommitted changes, by fence.
#[derive(Default)]
pub(crate) struct ChangedChunks(BTreeMap<Bytes, Changes>);

#[derive(Clone, Copy, Default)]
struct Changes {
    /// Whether a key was created while the chunk was empty. It may be among any number of deleted ones.
    was_empty: bool,
    /// The highest [`draw`] of its deletions, and of such a creation.
    draw: u32,
}

impl ChangedChunks {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts the creation of `key`.
    #[seeded_bug(DeletedKeysBug::NewKeyNotSeparated, count == 1 => false)]
    pub(crate) fn create(&mut self, counts: &mut KeyCountIndex, key: &[u8], at: RevisionKey) -> Result<()> {
        let (fence, count) = counts.add(key, 1)?;
        let changes = self.0.entry(fence).or_default();
        changes.was_empty |= count == 1;
        if changes.was_empty {
            changes.draw = changes.draw.max(draw(at));
        }
        Ok(())
    }

    /// Counts the deletion of `key`.
    pub(crate) fn delete(&mut self, counts: &mut KeyCountIndex, key: &[u8], at: RevisionKey) -> Result<()> {
        let changes = self.0.entry(counts.add(key, -1)?.0).or_default();
        changes.draw = changes.draw.max(draw(at));
        Ok(())
    }

    /// Adds the rows of the changed chunks to `batch`, and returns the new index. `reader` shows the uncommitted changes.
    pub(crate) fn commit(
        self,
        reader: &Reader<'_>,
        chunk_keys: u64,
        batch: &mut Batch,
    ) -> Result<KeyCountIndex> {
        let mut index = Rebalancer {
            counts: reader.counts.clone(),
            reader,
            chunk_keys,
            batch,
        };
        for (fence, changes) in self.0 {
            index.update(&fence, changes)?;
        }
        index.bound_chunks()?;
        if cfg!(debug_assertions) {
            index.counts.check_invariants();
        }
        Ok(index.counts)
    }
}

impl Changes {
    /// Returns true for about one in `changes` changes.
    fn is_drawn(self, changes: u64) -> bool {
        u64::from(!self.draw) * changes <= u32::MAX.into()
    }
}

/// Returns an evenly distributed number for a change. A counter would be lost with each restart, and could fall into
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
    #[seeded_bug(DeletedKeysBug::RunsNotFound, changes.is_drawn(self.chunk_keys) => false)]
    #[seeded_bug(DeletedKeysBug::BatchesSeparated, SEPARATED_MAX => u64::MAX)]
    fn update(&mut self, fence: &[u8], changes: Changes) -> Result<()> {
        // It may have been merged with an earlier one since.
        let chunk = self.counts.bounds(fence);
        let (fence, count) = (chunk.fence.clone(), chunk.count);
        let are_few = count <= self.chunk_keys.min(SEPARATED_MAX);
        if count == 0 {
            index_rows::put(self.batch, &fence, 0);
            self.merge_empty_neighbors(&fence);
        } else if changes.was_empty && are_few && self.is_empty_in_snapshot(&fence) {
            self.separate_new_keys(&fence)?;
            if changes.is_drawn(self.chunk_keys.min(NEIGHBORS_MAX))
                && let Some(fence) = self.merge_fragments(&fence)
            {
                self.split(&fence)?;
            }
        // A chunk is read once in as many deletions as it should have keys, so each of them costs a few rows.
        } else if changes.is_drawn(self.chunk_keys) {
            let merged = self.merge_fragments(&fence);
            let fence = merged.unwrap_or_else(|| self.merge_small_neighbors(fence));
            self.split(&fence)?;
        } else if changes.was_empty || count > 2 * self.chunk_keys {
            self.split(&fence)?;
        } else {
            index_rows::put(self.batch, &fence, count);
        }
        Ok(())
    }

    /// If there are too many chunks, merges all neighbors that fit into one, except the longest runs of deleted keys. Any
    /// two other neighbors then have more keys than a chunk should have, so about half of the limit is left at most.
    #[seeded_bug(DeletedKeysBug::ChunksUnbounded, return Ok(()))]
    fn bound_chunks(&mut self) -> Result<()> {
        if self.counts.chunks() <= chunks_max(self.counts.total(), self.chunk_keys) {
            return Ok(());
        }
        let runs = self.longest_runs()?;
        let mut merged: Vec<(Bytes, u64)> = Vec::new();
        for (fence, count) in self.counts.iter() {
            match merged.last_mut() {
                Some((last, sum))
                    if *sum + count <= self.chunk_keys && !runs.contains(last) && !runs.contains(fence) =>
                {
                    *sum += count;
                    index_rows::delete(self.batch, fence);
                }
                _ => merged.push((fence.clone(), count)),
            }
        }
        for (fence, count) in &merged {
            index_rows::put(self.batch, fence, *count);
        }
        self.counts = KeyCountIndex::new(merged);
        Ok(())
    }

    /// Returns the fences of the empty chunks that save reads the most rows.
    #[seeded_bug(DeletedKeysBug::RunsMerged, return Ok(BTreeSet::new()))]
    fn longest_runs(&self) -> Result<BTreeSet<Bytes>> {
        let (reader, mut runs) = (self.reader, Vec::new());
        for (fence, _) in self.counts.iter().filter(|(_, count)| *count == 0) {
            let end = self.counts.bounds(fence).end;
            let end = end.map_or(Bound::Unbounded, |end| Bound::Excluded(&end[..]));
            let (bounds, mut rows) = ((Bound::Included(&fence[..]), end), 0);
            reader.visit_rows(bounds, Order::Ascending, reader.revision, u64::MAX, |_, _| {
                rows += 1;
                Ok(match rows < RUN_CHUNKS_MAX * self.chunk_keys {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                })
            })?;
            runs.extend((rows >= self.chunk_keys).then_some((rows, fence)));
        }
        runs.sort_unstable();
        let longest = runs.into_iter().rev().take(runs_max(self.chunk_keys) as usize);
        Ok(longest.map(|(_, fence)| fence.clone()).collect())
    }

    /// Returns whether all live keys of the chunk at `fence` are uncommitted.
    fn is_empty_in_snapshot(&self, fence: &[u8]) -> bool {
        let (before, now) = (
            self.reader.snapshot_counts.bounds(fence),
            self.counts.bounds(fence),
        );
        before.count == 0 && before.end.is_none_or(|end| now.end.is_some_and(|own| own <= end))
    }

    /// Gives each key of such a chunk its own, with empty chunks between them.
    fn separate_new_keys(&mut self, fence: &Bytes) -> Result<()> {
        let chunk = self.counts.bounds(fence);
        let bounds = (
            Bound::Included(&fence[..]),
            chunk
                .end
                .map_or(Bound::Unbounded, |end| Bound::Excluded(&end[..])),
        );
        let mut pieces = vec![(fence.clone(), 0)];
        for key in self.reader.uncommitted_live_keys(bounds) {
            pieces.pop_if(|(empty, _)| empty == key);
            pieces.push((Bytes::copy_from_slice(key), 1));
            pieces.push(([key, &[0]].concat().into(), 0));
        }
        pieces.pop_if(|(empty, _)| Some(&*empty) == chunk.end);
        self.replace(fence, &pieces)
    }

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
        self.replace(fence, &pieces)
    }

    fn replace(&mut self, fence: &Bytes, pieces: &[(Bytes, u64)]) -> Result<()> {
        if pieces.iter().map(|(_, count)| count).sum::<u64>() != self.counts.bounds(fence).count {
            return Err(Error::Corrupt(
                "key count index does not match the stored keys".into(),
            ));
        }
        if pieces.len() > 1 {
            self.counts.split(fence, pieces);
        }
        for (fence, count) in pieces {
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

    /// Merges the chunk around `key` with the tiny and empty ones on both sides, if there are many. Returns its new fence.
    /// Its row is not written.
    #[seeded_bug(DeletedKeysBug::FragmentsKept, return None)]
    fn merge_fragments(&mut self, key: &[u8]) -> Option<Bytes> {
        let neighbors_max = self.chunk_keys.min(NEIGHBORS_MAX) as usize;
        let is_tiny = |(_, count): &(Bytes, u64)| *count <= self.chunk_keys.div_ceil(8);
        let own = self.counts.bounds(key);
        let before = std::iter::successors(self.counts.before(key), |(fence, _)| self.counts.before(fence));
        let after = std::iter::successors(self.next(key), |(fence, _)| self.next(fence));
        let mut chunks = Vec::from_iter(before.take_while(is_tiny).take(neighbors_max));
        chunks.reverse();
        chunks.push((own.fence.clone(), own.count));
        chunks.extend(after.take_while(is_tiny).take(neighbors_max));
        if chunks.iter().filter(|(_, count)| *count > 0).count() <= neighbors_max / 4 {
            return None;
        }
        chunks[1..].iter().for_each(|(fence, _)| self.merge(fence));
        Some(chunks.swap_remove(0).0)
    }

    /// Merges the chunk at `fence` with those of its neighbors that fit and are not empty. Returns its new fence. Its row is
    /// not written.
    fn merge_small_neighbors(&mut self, mut fence: Bytes) -> Bytes {
        if let Some((previous, count @ 1..)) = self.counts.before(&fence)
            && count + self.counts.bounds(&fence).count <= self.chunk_keys
        {
            self.merge(&fence);
            fence = previous;
        }
        if let Some((next, count @ 1..)) = self.next(&fence)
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

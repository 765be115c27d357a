//! In-memory index that counts the live keys of a range without reading them.
//!
//! Fence keys split the key space into chunks of a few hundred keys, and the index holds the number of keys in each
//! chunk. A range is counted by adding up its chunks and reading the keys of the two chunks at its ends. Scans skip
//! the chunks that have only deleted keys.

use crate::{Error, Result};
use bytes::Bytes;
use model::KeyRange;
use std::sync::Arc;

/// Maximum number of chunks in a block. A change copies the block if a view shares it.
const BLOCK_LEN_MAX: usize = 256;

/// Key counts per chunk, in key order. A clone shares all data and costs one pointer copy. The first change after it
/// copies the list of blocks and the counts of the affected blocks.
#[derive(Clone, Debug)]
pub(crate) struct KeyCountIndex {
    /// Never empty, and no block is empty. The first fence is the empty key. See [`KeyCountIndex::check_invariants`].
    blocks: Arc<Vec<Arc<Block>>>,
}

#[derive(Clone, Debug)]
struct Block {
    total: u64,
    /// Shared separately from the counts, because fences change only when chunks are split or merged.
    fences: Arc<Vec<Bytes>>,
    counts: Vec<u64>,
}

/// The keys from one fence to the next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Chunk {
    /// Lower bound, inclusive.
    pub fence: Bytes,
    /// Upper bound, exclusive; `None` for the last chunk.
    pub end: Option<Bytes>,
    /// Live keys in the chunk.
    pub count: u64,
    /// Live keys in all chunks before it.
    pub before: u64,
}

/// A [`Chunk`] without its place among the others, which takes longer to find.
#[derive(Clone, Copy)]
pub(crate) struct ChunkBounds<'a> {
    pub(crate) fence: &'a Bytes,
    pub(crate) end: Option<&'a Bytes>,
    pub(crate) count: u64,
}

impl Default for KeyCountIndex {
    fn default() -> KeyCountIndex {
        KeyCountIndex::new([])
    }
}

impl KeyCountIndex {
    /// Builds the index from fences in key order, each with the number of keys in its chunk.
    pub(crate) fn new(chunks: impl IntoIterator<Item = (Bytes, u64)>) -> KeyCountIndex {
        let mut chunks = chunks.into_iter().peekable();
        let mut blocks = Vec::new();
        if chunks.peek().is_none_or(|(fence, _)| !fence.is_empty()) {
            blocks.push(Arc::new(Block::new(vec![Bytes::new()], vec![0])));
        }
        while chunks.peek().is_some() {
            // Half full, to leave room for splits.
            let (fences, counts) = chunks.by_ref().take(BLOCK_LEN_MAX / 2).unzip();
            blocks.push(Arc::new(Block::new(fences, counts)));
        }
        KeyCountIndex {
            blocks: Arc::new(blocks),
        }
    }

    /// Returns the number of live keys.
    pub(crate) fn total(&self) -> u64 {
        self.blocks.iter().map(|block| block.total).sum()
    }

    /// Returns the number of chunks.
    pub(crate) fn chunks(&self) -> u64 {
        self.blocks.iter().map(|block| block.counts.len() as u64).sum()
    }

    /// Returns the chunk that contains `key`.
    pub(crate) fn chunk(&self, key: &[u8]) -> Chunk {
        let (at, inner) = self.find(key);
        let ChunkBounds { fence, end, count } = self.bounds_at(at, inner);
        let blocks_before: u64 = self.blocks[..at].iter().map(|block| block.total).sum();
        Chunk {
            fence: fence.clone(),
            end: end.cloned(),
            count,
            before: blocks_before + self.blocks[at].counts[..inner].iter().sum::<u64>(),
        }
    }

    /// Returns the bounds of the chunk that contains `key`.
    pub(crate) fn bounds(&self, key: &[u8]) -> ChunkBounds<'_> {
        let (at, inner) = self.find(key);
        self.bounds_at(at, inner)
    }

    fn bounds_at(&self, at: usize, inner: usize) -> ChunkBounds<'_> {
        let block = &self.blocks[at];
        let next_block = || self.blocks.get(at + 1).map(|next| &next.fences[0]);
        ChunkBounds {
            fence: &block.fences[inner],
            end: block.fences.get(inner + 1).or_else(next_block),
            count: block.counts[inner],
        }
    }

    /// Returns the number of keys in the chunks that overlap `range`.
    pub(crate) fn count_max(&self, range: &KeyRange) -> u64 {
        if range.is_empty() {
            return 0;
        }
        let end = match range {
            KeyRange::Single(_) => return 1,
            KeyRange::From(_) => self.total(),
            KeyRange::Interval(_, end) => {
                let chunk = self.chunk(end);
                match chunk.fence == end {
                    true => chunk.before,
                    false => chunk.before + chunk.count,
                }
            }
        };
        end.saturating_sub(self.chunk(range.start()).before)
    }

    /// Returns at most `max` keys within a range that split it into parts with similar numbers of keys.
    pub(crate) fn split_points(&self, range: &KeyRange, max: usize) -> Vec<Bytes> {
        let chunks = || {
            let blocks = self.blocks[self.find(range.start()).0..].iter();
            blocks
                .flat_map(|block| block.fences.iter().zip(&block.counts))
                .skip_while(|(fence, _)| *fence < range.start())
                .take_while(|(fence, _)| range.contains(fence))
        };
        let keys: u64 = chunks().map(|(_, count)| count).sum();
        let step = keys.div_ceil(max.max(1) as u64);
        let (mut points, mut passed) = (Vec::new(), 0);
        for (fence, count) in chunks().filter(|(_, count)| **count > 0) {
            if passed >= step * points.len() as u64 {
                points.push(fence.clone());
            }
            passed += count;
        }
        points
    }

    /// Counts a key that was created (`+1`) or deleted (`-1`). Returns the fence of its chunk, and its new count.
    pub(crate) fn add(&mut self, key: &[u8], delta: i64) -> Result<(Bytes, u64)> {
        let (at, inner) = self.find(key);
        let block = self.block_mut(at);
        let count = block.counts[inner].checked_add_signed(delta);
        let total = block.total.checked_add_signed(delta);
        let (Some(count), Some(total)) = (count, total) else {
            return Err(Error::Corrupt(
                "more keys deleted than the key count index holds".into(),
            ));
        };
        block.counts[inner] = count;
        block.total = total;
        Ok((block.fences[inner].clone(), count))
    }

    /// Splits the chunk at `fence` into `pieces`, the first of which begins with `fence`.
    pub(crate) fn split(&mut self, fence: &[u8], pieces: &[(Bytes, u64)]) {
        let (at, inner) = self.find_fence(fence);
        let block = self.block_mut(at);
        let fences = Arc::make_mut(&mut block.fences);
        fences.splice(inner..=inner, pieces.iter().map(|(fence, _)| fence.clone()));
        block
            .counts
            .splice(inner..=inner, pieces.iter().map(|(_, count)| *count));
        if block.fences.len() <= BLOCK_LEN_MAX {
            block.total = block.counts.iter().sum();
            return;
        }
        let parts: Vec<_> = block
            .fences
            .chunks(BLOCK_LEN_MAX / 2)
            .zip(block.counts.chunks(BLOCK_LEN_MAX / 2))
            .map(|(fences, counts)| Arc::new(Block::new(fences.to_vec(), counts.to_vec())))
            .collect();
        Arc::make_mut(&mut self.blocks).splice(at..=at, parts);
    }

    /// Merges the chunk at `fence` into the one before it and returns that one's fence. Returns `None` for the first
    /// chunk.
    pub(crate) fn merge(&mut self, fence: &[u8]) -> Option<Bytes> {
        let (at, inner) = self.find_fence(fence);
        if at == 0 && inner == 0 {
            return None;
        }
        let block = self.block_mut(at);
        let count = block.counts.remove(inner);
        block.total -= count;
        Arc::make_mut(&mut block.fences).remove(inner);
        let (at, inner) = if inner > 0 {
            (at, inner - 1)
        } else {
            if block.fences.is_empty() {
                Arc::make_mut(&mut self.blocks).remove(at);
            }
            (at - 1, self.blocks[at - 1].fences.len() - 1)
        };
        let left = self.block_mut(at);
        left.counts[inner] += count;
        left.total += count;
        Some(left.fences[inner].clone())
    }

    /// Returns fence and key count of the chunk before the one at `fence`.
    pub(crate) fn before(&self, fence: &[u8]) -> Option<(Bytes, u64)> {
        let (at, inner) = self.find(fence);
        let (block, inner) = match inner.checked_sub(1) {
            Some(inner) => (&self.blocks[at], inner),
            None => {
                let block = &self.blocks[at.checked_sub(1)?];
                (block, block.fences.len() - 1)
            }
        };
        Some((block.fences[inner].clone(), block.counts[inner]))
    }

    /// Iterates over all chunks.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Bytes, u64)> {
        self.blocks
            .iter()
            .flat_map(|block| block.fences.iter().zip(block.counts.iter().copied()))
    }

    /// Checks that the fences are in order and that the totals match the counts. Takes time proportional to the number
    /// of chunks. Debug builds call it after every commit that changes the number of keys.
    ///
    /// # Panics
    ///
    /// Panics if an invariant is violated.
    pub(crate) fn check_invariants(&self) {
        let first = self.blocks.first().and_then(|block| block.fences.first());
        assert!(
            first.is_some_and(Bytes::is_empty),
            "the first chunk begins at {first:?}, not at the empty key"
        );
        let mut last: Option<&Bytes> = None;
        for block in self.blocks.iter() {
            let (fences, counts) = (block.fences.len(), block.counts.len());
            assert!(
                fences == counts && (1..=BLOCK_LEN_MAX).contains(&fences),
                "a block has {fences} fences and {counts} counts"
            );
            let sum: u64 = block.counts.iter().sum();
            assert!(
                block.total == sum,
                "a block has {sum} keys, but its total is {}",
                block.total
            );
            for fence in block.fences.iter() {
                assert!(last < Some(fence), "fence {fence:?} follows {last:?}");
                last = Some(fence);
            }
        }
    }

    /// Returns the position of the chunk at `fence`. Changing another chunk would silently make all later counts wrong.
    fn find_fence(&self, fence: &[u8]) -> (usize, usize) {
        let (at, inner) = self.find(fence);
        assert!(
            self.blocks[at].fences[inner] == fence,
            "no chunk begins at {fence:?}"
        );
        (at, inner)
    }

    fn find(&self, key: &[u8]) -> (usize, usize) {
        // The first fence is the empty key, so neither subtraction can underflow.
        let at = self.blocks.partition_point(|block| block.fences[0] <= key) - 1;
        let inner = self.blocks[at].fences.partition_point(|fence| *fence <= key) - 1;
        (at, inner)
    }

    fn block_mut(&mut self, at: usize) -> &mut Block {
        Arc::make_mut(&mut Arc::make_mut(&mut self.blocks)[at])
    }
}

impl Block {
    fn new(fences: Vec<Bytes>, counts: Vec<u64>) -> Block {
        Block {
            total: counts.iter().sum(),
            fences: Arc::new(fences),
            counts,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn chunks(counts: &KeyCountIndex) -> Vec<(Bytes, u64)> {
        counts
            .iter()
            .map(|(fence, count)| (fence.clone(), count))
            .collect()
    }

    #[test]
    fn empty_index_has_one_chunk() {
        let mut counts = KeyCountIndex::default();
        let chunk = counts.chunk(b"any");
        assert_eq!(
            (chunk.fence.len(), chunk.end, chunk.count, chunk.before),
            (0, None, 0, 0)
        );
        assert!(counts.merge(b"").is_none() && counts.before(b"").is_none());
        assert!(matches!(counts.add(b"any", -1), Err(Error::Corrupt(_))));
    }

    #[test]
    fn split_points_are_within_the_range_and_spread_over_it() {
        let index = KeyCountIndex::new(
            std::iter::once((Bytes::new(), 1)).chain((0..1000).map(|number| (key(number), 1))),
        );
        let range = KeyRange::Interval(key(100), key(900));
        let points = index.split_points(&range, 8);
        let expected: Vec<_> = (0..8).map(|number| key(100 + number * 100)).collect();
        assert_eq!(points, expected);
        assert_eq!(index.split_points(&KeyRange::all(), 3).len(), 3);
        assert!(
            index
                .split_points(&KeyRange::Interval(key(5000), key(6000)), 3)
                .is_empty()
        );
        assert!(KeyCountIndex::default().split_points(&range, 3).is_empty());
    }

    #[test]
    fn splits_and_merges_preserve_counts() {
        let mut counts = KeyCountIndex::default();
        let shared = counts.clone();
        for number in 0..5000 {
            let (fence, here) = counts.add(&key(number), 3).unwrap();
            if here > 6 {
                counts.split(&fence, &[(fence.clone(), here - 3), (key(number), 3)]);
            }
        }
        counts.check_invariants();
        assert_eq!((counts.total(), shared.total()), (15000, 0));
        let list = chunks(&counts);
        assert!(list.len() > 2000 && list.is_sorted());
        assert_eq!(chunks(&KeyCountIndex::new(list.clone())), list);
        let mut before = 0;
        for (place, (fence, count)) in list.iter().enumerate() {
            let chunk = counts.chunk(fence);
            assert_eq!((chunk.before, chunk.count), (before, *count));
            assert_eq!(chunk.end.as_ref(), list.get(place + 1).map(|next| &next.0));
            before += count;
        }
        for (fence, _) in list.iter().skip(1).step_by(2) {
            let (left, was) = counts.before(fence).unwrap();
            let here = counts.chunk(fence).count;
            assert_eq!(counts.merge(fence), Some(left.clone()));
            assert_eq!(counts.chunk(&left).count, was + here);
        }
        counts.check_invariants();
        for (fence, _) in list.iter().skip(1) {
            if counts.chunk(fence).fence == *fence {
                counts.merge(fence);
            }
        }
        assert_eq!(chunks(&counts), [(Bytes::new(), 15000)]);
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut KeyCountIndex));
        let seeds: &[Seed] = &[
            ("not at the empty key", |index| {
                Arc::make_mut(&mut index.block_mut(0).fences)[0] = key(0)
            }),
            ("2 fences and 1 counts", |index| {
                index.block_mut(0).counts.pop();
            }),
            ("but its total is 6", |index| index.block_mut(0).total += 1),
            ("follows", |index| {
                Arc::make_mut(&mut index.block_mut(0).fences)[1] = Bytes::new()
            }),
            ("no chunk begins at", |index| _ = index.merge(&key(2))),
            ("no chunk begins at", |index| index.split(&key(2), &[(key(2), 3)])),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut index = KeyCountIndex::new([(Bytes::new(), 2), (key(1), 3)]);
            index.check_invariants();
            let check = std::panic::AssertUnwindSafe(|| {
                seed(&mut index);
                index.check_invariants();
            });
            let panic = std::panic::catch_unwind(check).expect_err(expected);
            let found = panic.downcast_ref::<String>().cloned().unwrap_or_default();
            assert!(found.contains(expected), "seed {number}: {found}");
        }
    }
}

//! Stored rows of the key count index: one per chunk, written in the same batch as the changes they count.

use super::index::KeyCountIndex;
use crate::format::ALL_ROWS;
use crate::read::reader::Reader;
use crate::read::version::Order;
use crate::{Error, Result};
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeSet;
use std::ops::{Bound, ControlFlow};
use storage::{Batch, ColumnFamily, Snapshot};

/// Prefix of each row key, because an engine may not support empty keys.
const TAG: u8 = b'f';

/// More keys than any disk can hold, yet few enough that sums of counts cannot overflow.
const KEYS_MAX: u64 = 1 << 62;

/// Loads all chunks in key order.
pub(crate) fn load(snapshot: &dyn Snapshot) -> Result<Vec<(Bytes, u64)>> {
    let corrupt = || Error::Corrupt("cannot decode a row of the key count index".into());
    let mut rows = Vec::new();
    let mut all = 0u64;
    let mut cursor = snapshot.scan(ColumnFamily::Counts, ALL_ROWS)?;
    while let Some((key, count)) = cursor.next()? {
        let Some((&TAG, fence)) = key.split_first() else {
            return Err(corrupt());
        };
        let count = u64::from_be_bytes(count.try_into().map_err(|_| corrupt())?);
        all = all
            .checked_add(count)
            .filter(|all| *all <= KEYS_MAX)
            .ok_or_else(corrupt)?;
        rows.push((Bytes::copy_from_slice(fence), count));
    }
    Ok(rows)
}

/// Writes the counts of the chunks that a commit `touched`, after splitting those that are too large and merging those
/// that are nearly empty. Returns the resulting index.
///
/// `reader` shows the uncommitted changes, with the counts before splitting and merging.
pub(crate) fn rebalance_and_persist(
    reader: &Reader<'_>,
    touched: BTreeSet<Bytes>,
    chunk_keys: u64,
    batch: &mut Batch,
) -> Result<KeyCountIndex> {
    let mut counts = reader.counts.clone();
    for fence in touched {
        let chunk = counts.chunk(&fence);
        // Chunks are merged with the one before them, which was visited earlier.
        debug_assert_eq!(chunk.fence, fence, "a touched chunk has disappeared");
        if chunk.count > 2 * chunk_keys {
            let pieces = pieces(reader, &fence, chunk.end.as_deref(), chunk_keys)?;
            if pieces.iter().map(|(_, count)| count).sum::<u64>() != chunk.count {
                return Err(Error::Corrupt(
                    "key count index does not match the stored keys".into(),
                ));
            }
            counts.split(&fence, &pieces);
            for (fence, count) in &pieces {
                put(batch, fence, *count);
            }
            continue;
        }
        // Merges only far below the split size, so that a key that comes and goes cannot cause endless splits and
        // merges.
        let room = counts
            .before(&fence)
            .is_some_and(|(_, before)| before + chunk.count <= chunk_keys);
        if chunk.count <= chunk_keys / 8
            && room
            && let Some(left) = counts.merge(&fence)
        {
            batch.delete(ColumnFamily::Counts, row_key(&fence));
            put(batch, &left, counts.chunk(&left).count);
        } else {
            put(batch, &fence, chunk.count);
        }
    }
    if cfg!(debug_assertions) {
        counts.check_invariants();
    }
    Ok(counts)
}

/// Splits a chunk into pieces of `keys` keys each; the last piece has the rest.
fn pieces(reader: &Reader<'_>, fence: &Bytes, end: Option<&[u8]>, keys: u64) -> Result<Vec<(Bytes, u64)>> {
    let mut pieces = vec![(fence.clone(), 0)];
    let end = end.map_or(Bound::Unbounded, Bound::Excluded);
    let bounds = (Bound::Included(&fence[..]), end);
    reader.visit(bounds, Order::Ascending, reader.revision, |key, _| {
        match pieces.last_mut() {
            Some((_, count)) if *count < keys => *count += 1,
            _ => pieces.push((Bytes::copy_from_slice(key), 1)),
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(pieces)
}

/// Adds the row of one chunk.
pub(crate) fn put(batch: &mut Batch, fence: &[u8], count: u64) {
    batch.put(ColumnFamily::Counts, row_key(fence), count.to_be_bytes().to_vec());
}

fn row_key(fence: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + fence.len());
    key.put_u8(TAG);
    key.put_slice(fence);
    key.freeze()
}

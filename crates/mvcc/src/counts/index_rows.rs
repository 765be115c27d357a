//! Stored rows of the key count index: one per chunk, written in the same batch as the changes they count.

use crate::format::ALL_ROWS;
use crate::{Error, Result};
use bytes::{BufMut, Bytes, BytesMut};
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

/// Adds the row of one chunk.
pub(crate) fn put(batch: &mut Batch, fence: &[u8], count: u64) {
    batch.put(ColumnFamily::Counts, row_key(fence), count.to_be_bytes().to_vec());
}

/// Removes the row of one chunk.
pub(crate) fn delete(batch: &mut Batch, fence: &[u8]) {
    batch.delete(ColumnFamily::Counts, row_key(fence));
}

fn row_key(fence: &[u8]) -> Bytes {
    let mut key = BytesMut::with_capacity(1 + fence.len());
    key.put_u8(TAG);
    key.put_slice(fence);
    key.freeze()
}

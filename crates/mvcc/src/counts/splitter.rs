//! Decides where chunks of the key count index begin.
//!
//! A deleted key keeps its row until it is compacted. A long run of such rows gets a chunk of its own, whose count is
//! zero, so that a read of the newest revision can skip it. Any fences give correct results, so the stored format does
//! not depend on these choices.

use bytes::Bytes;

/// A chunk ends after this many times as many rows as it should have keys, because a count reads a chunk or two.
const ROWS_PER_KEY_MAX: u64 = 4;

/// Divides consecutive rows into chunks.
pub(crate) struct Splitter {
    /// The usual number of keys in a chunk, and the shortest run of deleted keys that gets its own.
    chunk_keys: u64,
    keys_max: u64,
    fence: Bytes,
    count: u64,
    /// Rows of the current chunk, up to its last live key.
    rows: u64,
    /// Deleted keys since then, and the first of them.
    deleted: u64,
    first_deleted: Vec<u8>,
}

impl Splitter {
    /// Begins at `fence`. No chunk gets more than `keys_max` live keys.
    pub(crate) fn new(fence: Bytes, chunk_keys: u64, keys_max: u64) -> Splitter {
        Splitter {
            chunk_keys,
            keys_max,
            fence,
            count: 0,
            rows: 0,
            deleted: 0,
            first_deleted: Vec::new(),
        }
    }

    /// Adds the next row. Returns the fence and count of a chunk that has ended. Of a run of deleted keys, only the first
    /// `chunk_keys` are needed.
    pub(crate) fn push(&mut self, key: &[u8], is_live: bool) -> Option<(Bytes, u64)> {
        if !is_live {
            if self.deleted == 0 {
                key.clone_into(&mut self.first_deleted);
            }
            self.deleted += 1;
            let begins_run = self.deleted == self.chunk_keys && self.count > 0;
            return begins_run.then(|| self.begin(Bytes::copy_from_slice(&self.first_deleted)));
        }
        let deleted = std::mem::take(&mut self.deleted);
        self.rows += deleted;
        let is_full = self.count == self.keys_max || self.rows >= ROWS_PER_KEY_MAX * self.chunk_keys;
        let ended = (deleted >= self.chunk_keys || is_full).then(|| self.begin(Bytes::copy_from_slice(key)));
        self.count += 1;
        self.rows += 1;
        ended
    }

    /// Returns the last chunk.
    pub(crate) fn finish(self) -> (Bytes, u64) {
        (self.fence, self.count)
    }

    fn begin(&mut self, fence: Bytes) -> (Bytes, u64) {
        self.rows = 0;
        (
            std::mem::replace(&mut self.fence, fence),
            std::mem::take(&mut self.count),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a row: `k` for a live key. Returns the position at which each chunk begins, and its count.
    fn chunks(rows: &str) -> Vec<(u8, u64)> {
        let mut splitter = Splitter::new(Bytes::from_static(&[0]), 3, 6);
        let ended = rows
            .bytes()
            .zip(0..)
            .filter_map(|(row, key)| splitter.push(&[key], row == b'k'));
        let mut chunks: Vec<_> = ended.collect();
        chunks.push(splitter.finish());
        chunks
            .into_iter()
            .map(|(fence, count)| (fence[0], count))
            .collect()
    }

    #[test]
    fn long_runs_of_deleted_keys_get_their_own_chunks() {
        assert_eq!(chunks(""), [(0, 0)]);
        assert_eq!(chunks("....."), [(0, 0)]);
        assert_eq!(chunks("..k..k.."), [(0, 2)]);
        assert_eq!(chunks("...k....kk..."), [(0, 0), (3, 1), (4, 0), (8, 2), (10, 0)]);
    }

    #[test]
    fn chunks_have_a_limited_number_of_keys_and_rows() {
        assert_eq!(chunks("kkkkkkk"), [(0, 6), (6, 1)]);
        assert_eq!(chunks("k..k..k..k..k.."), [(0, 4), (12, 1)]);
    }
}

//! Splits large responses into chunks. HTTP/2 queues each buffer as a whole: on a busy connection, a watch event would
//! otherwise wait for all megabytes of the ranges before it.

use bytes::Bytes;

/// Size of a chunk: one DATA frame of HTTP/2's default size, after which the next stream can send.
const CHUNK_BYTES: usize = 16 << 10;

/// The unsent rest of the current buffer.
#[derive(Default)]
pub(crate) struct ChunkedBytes {
    rest: Bytes,
}

impl ChunkedBytes {
    /// Starts a new buffer and returns its first chunk. The previous buffer must have been sent.
    pub(crate) fn start(&mut self, mut data: Bytes) -> Bytes {
        let chunk = data.split_to(data.len().min(CHUNK_BYTES));
        self.rest = data;
        chunk
    }

    /// Returns the next chunk of the current buffer.
    pub(crate) fn next(&mut self) -> Option<Bytes> {
        if self.rest.is_empty() {
            return None;
        }
        let rest = std::mem::take(&mut self.rest);
        Some(self.start(rest))
    }

    /// Returns whether all chunks have been returned.
    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_small_and_add_up_to_the_buffer() {
        for len in [0, 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES + 7] {
            let data: Bytes = (0..len).map(|at| at as u8).collect();
            let mut chunks = ChunkedBytes::default();
            let mut all = chunks.start(data.clone()).to_vec();
            assert!(all.len() <= CHUNK_BYTES);
            while let Some(chunk) = chunks.next() {
                assert!(!chunk.is_empty() && chunk.len() <= CHUNK_BYTES);
                all.extend_from_slice(&chunk);
            }
            assert!(chunks.is_empty());
            assert_eq!(all, data);
        }
    }
}

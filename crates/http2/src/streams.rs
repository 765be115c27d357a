//! Open streams of a connection.

use crate::head::Head;
use bytes::Bytes;
use http::HeaderMap;
use std::collections::VecDeque;
use std::collections::hash_map::{Entry, HashMap, RandomState};
use std::hash::{BuildHasher, Hasher};
use std::sync::Arc;

/// Number of a stream, which is one request with its response.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StreamId(pub(crate) u32);

impl From<StreamId> for u32 {
    fn from(id: StreamId) -> u32 {
        id.0
    }
}

impl std::fmt::Display for StreamId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// State of an open stream. A stream ends when its response has been written.
pub(crate) struct Stream {
    /// Head of a unary request whose message has not arrived. The application does not know this stream yet.
    pub(crate) held: Option<Arc<Head>>,
    /// Whether the client can send more data.
    pub(crate) is_receiving: bool,
    /// Bytes of the body that are still to come, if the client has announced them.
    pub(crate) content_left: Option<u64>,
    /// Bytes that the application has received and not released.
    pub(crate) unreleased: u32,
    /// Released bytes that the client does not know of.
    pub(crate) released: u32,
    /// Bytes that the client accepts. Negative after it has reduced its windows.
    pub(crate) window: i64,
    /// Whether the headers of the response have been written.
    pub(crate) has_response: bool,
    pub(crate) queue: Option<Box<Queue>>,
}

/// Response data that waits for a window, or for room in the output.
#[derive(Default)]
pub(crate) struct Queue {
    pub chunks: VecDeque<Bytes>,
    /// Length of all chunks.
    pub len: usize,
    pub end: Option<End>,
    /// Whether the stream is in the list of those that can send.
    pub is_listed: bool,
}

/// Last frame of a response.
pub(crate) enum End {
    /// The last frame of data, or an empty one.
    Data,
    Trailers(HeaderMap),
}

/// All open streams.
pub(crate) struct Streams(HashMap<StreamId, Stream, Seed>);

impl Streams {
    pub(crate) fn new() -> Streams {
        Streams(HashMap::with_hasher(Seed::random()))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get_mut(&mut self, id: StreamId) -> Option<&mut Stream> {
        self.0.get_mut(&id)
    }

    pub(crate) fn insert(&mut self, id: StreamId, stream: Stream) {
        match self.0.entry(id) {
            // Cannot happen: numbers of streams only increase.
            Entry::Occupied(_) => debug_assert!(false, "stream exists"),
            Entry::Vacant(entry) => drop(entry.insert(stream)),
        }
    }

    pub(crate) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        /// Larger tables are released once they are empty.
        const CAPACITY_KEPT: usize = 1024;
        let stream = self.0.remove(&id);
        if self.0.is_empty() && self.0.capacity() > 2 * CAPACITY_KEPT {
            self.0.shrink_to(CAPACITY_KEPT);
        }
        stream
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (StreamId, &mut Stream)> {
        self.0.iter_mut().map(|(id, stream)| (*id, stream))
    }
}

/// Hashes numbers with a multiplication. The factor is random, so that a client cannot choose numbers that collide.
pub(crate) struct Seed(u64);

impl Seed {
    fn random() -> Seed {
        Seed(RandomState::new().hash_one(0) | 1)
    }
}

impl BuildHasher for Seed {
    type Hasher = StreamHasher;

    fn build_hasher(&self) -> StreamHasher {
        StreamHasher(self.0)
    }
}

pub(crate) struct StreamHasher(u64);

impl Hasher for StreamHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u32((*byte).into()));
    }

    fn write_u32(&mut self, number: u32) {
        let product = u128::from(self.0) * (u128::from(number) << 32 | 0x9e37_79b9);
        self.0 = product as u64 ^ (product >> 64) as u64;
    }
}

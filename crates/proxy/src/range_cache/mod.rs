//! Responses to serializable reads, so that many clients that read the same keys cost the cluster one read. Without I/O.
//!
//! A serializable read may be stale. The cache limits how stale: a response is reused for [`MAX_AGE`], and never after a
//! write to its range through the same proxy. A response of a member that lags behind is not reused at all. Tokens are part
//! of the key, because permissions differ. The maximum age also covers changes of permissions, compactions, and writes that
//! do not pass through this proxy.

mod index;

use bytes::Bytes;
use index::StemIndex;
use lru::LruCache;
use model::KeyRange;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use prost::Message;
use std::collections::VecDeque;
use std::ops::Bound;
use std::time::Duration;

/// Time for which a response is reused.
pub const MAX_AGE: Duration = Duration::from_secs(5);
/// Number of responses, as in etcd's proxy.
const ENTRIES_MAX: usize = 2048;
/// Size of all responses in bytes.
const BYTES_MAX: usize = 64 << 20;
/// Size of one response in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Number of writes that are remembered for reads that overlap with them.
const WRITES_MAX: usize = 256;

support::seeded_bugs::declare! {
    /// Bugs that the test with random reads and writes must find.
    pub enum CacheBug {
        /// A write leaves the responses for wider ranges in the cache.
        WiderRangesKept,
    }
}

/// The cache. Times are since any fixed moment.
pub struct RangeCache {
    entries: LruCache<CacheKey, Entry>,
    index: StemIndex,
    bytes: usize,
    /// Ranges of the last writes.
    writes: VecDeque<KeyRange>,
    /// Number of all writes.
    writes_total: u64,
}

/// Request and identity of the caller.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CacheKey {
    token: Bytes,
    request: Bytes,
}

struct Entry {
    /// The encoded response. A decoded one would keep the receive buffer alive, which can be much larger.
    response: Bytes,
    /// Size with the key.
    bytes: usize,
    range: KeyRange,
    created: Duration,
}

/// The moment at which a read began, see [`RangeCache::insert`].
#[derive(Clone, Copy, Debug)]
pub struct ReadStart {
    writes: u64,
    revision: i64,
    time: Duration,
}

impl CacheKey {
    /// Returns the key for a request of the user with this token.
    pub fn new(token: Bytes, request: &RangeRequest) -> CacheKey {
        CacheKey {
            token,
            request: request.encode_to_vec().into(),
        }
    }
}

impl Default for RangeCache {
    fn default() -> RangeCache {
        RangeCache {
            // `insert` evicts, because it also limits the bytes.
            entries: LruCache::unbounded(),
            index: StemIndex::default(),
            bytes: 0,
            writes: VecDeque::new(),
            writes_total: 0,
        }
    }
}

impl RangeCache {
    /// Returns the response to an earlier request.
    pub fn get(&mut self, key: &CacheKey, now: Duration) -> Option<RangeResponse> {
        let entry = self.entries.get(key)?;
        if now.saturating_sub(entry.created) >= MAX_AGE {
            self.remove(key);
            return None;
        }
        RangeResponse::decode(entry.response.clone()).ok()
    }

    /// Call before sending a read whose response will be inserted. `newest` is the newest revision that clients know.
    pub fn begin_read(&self, now: Duration, newest: i64) -> ReadStart {
        ReadStart {
            writes: self.writes_total,
            revision: newest,
            time: now,
        }
    }

    /// Inserts a response, unless it may be older than what clients know: if a write to its range has ended since the read
    /// began, or the member lags behind.
    pub fn insert(
        &mut self,
        key: CacheKey,
        request: &RangeRequest,
        response: &RangeResponse,
        start: ReadStart,
    ) {
        let bytes = response.encoded_len() + key.request.len() + key.token.len();
        // Copied, because they refer to the receive buffer.
        let range = KeyRange::new(
            Bytes::copy_from_slice(&request.key),
            Bytes::copy_from_slice(&request.range_end),
        );
        let missed = usize::try_from(self.writes_total - start.writes).unwrap_or(usize::MAX);
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if bytes > RESPONSE_BYTES_MAX
            || revision < start.revision
            || missed > self.writes.len()
            || self
                .writes
                .iter()
                .rev()
                .take(missed)
                .any(|write| intersects(write, &range))
        {
            return;
        }
        self.remove(&key);
        while self.entries.len() >= ENTRIES_MAX || self.bytes + bytes > BYTES_MAX {
            let Some((oldest, _)) = self.entries.peek_lru() else {
                break;
            };
            self.remove(&oldest.clone());
        }
        self.index.insert(&range, key.clone());
        self.bytes += bytes;
        let entry = Entry {
            response: response.encode_to_vec().into(),
            bytes,
            range,
            created: start.time,
        };
        self.entries.put(key, entry);
    }

    /// Removes the responses that a write may have changed. Call when the write has ended.
    pub fn invalidate(&mut self, written: KeyRange) {
        let is_affected = |key: &&CacheKey| {
            let entry = self.entries.peek(*key);
            entry.is_some_and(|entry| intersects(&entry.range, &written))
        };
        let candidates = self.index.candidates(&written).into_iter();
        let keys: Vec<CacheKey> = candidates.filter(is_affected).cloned().collect();
        for key in &keys {
            self.remove(key);
        }
        if self.writes.len() >= WRITES_MAX {
            self.writes.pop_front();
        }
        // Copied, because keys refer to the whole request with its value.
        self.writes.push_back(KeyRange::new(
            Bytes::copy_from_slice(written.start()),
            Bytes::copy_from_slice(&written.range_end()),
        ));
        self.writes_total += 1;
    }

    /// Returns the number of responses.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether the cache has no responses.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn remove(&mut self, key: &CacheKey) {
        if let Some(entry) = self.entries.pop(key) {
            self.bytes -= entry.bytes;
            self.index.remove(&entry.range, key);
        }
    }
}

/// Returns whether two ranges have a key in common.
fn intersects(a: &KeyRange, b: &KeyRange) -> bool {
    fn starts_before_end(a: &KeyRange, b: &KeyRange) -> bool {
        match b.bounds().1 {
            Bound::Unbounded => true,
            Bound::Included(end) => a.start()[..] <= *end,
            Bound::Excluded(end) => a.start()[..] < *end,
        }
    }
    starts_before_end(a, b) && starts_before_end(b, a)
}

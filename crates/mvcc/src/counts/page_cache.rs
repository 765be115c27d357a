//! Cache of key counts for lists that are read in pages.

use bytes::Bytes;
use model::Revision;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// Key counts of the ranges that remain after each page. The request for the next page continues after the last key, at
/// the same revision, and needs the count of all remaining keys. That is the count of this page less the keys in it.
/// The number of keys in a range at a past revision never changes, so entries stay valid.
#[derive(Default)]
pub(crate) struct PageCountCache {
    /// Newest last.
    counts: Mutex<VecDeque<PageCount>>,
}

/// `count` keys from `start` to `end` (as on the wire) at `revision`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PageCount {
    pub revision: Revision,
    pub start: Bytes,
    pub end: Bytes,
    pub count: u64,
}

impl PageCountCache {
    /// Number of lists that can be in progress at once without counting again.
    const LEN_MAX: usize = 64;
    /// Longer keys are not cached, which bounds the memory.
    const KEY_BYTES_MAX: usize = 1024;

    pub(crate) fn get(&self, revision: Revision, start: &[u8], end: &[u8]) -> Option<u64> {
        let counts = self.counts.lock();
        let found = counts
            .iter()
            .rev()
            .find(|entry| entry.revision == revision && entry.start == start && entry.end == end);
        found.map(|entry| entry.count)
    }

    pub(crate) fn put(&self, count: PageCount) {
        if count.start.len().max(count.end.len()) > Self::KEY_BYTES_MAX {
            return;
        }
        // Copied, because a request's bytes may be a small slice of a large network buffer.
        let end = Bytes::copy_from_slice(&count.end);
        let count = PageCount { end, ..count };
        let mut counts = self.counts.lock();
        if counts.len() == Self::LEN_MAX {
            counts.pop_front();
        }
        counts.push_back(count);
    }
}

//! Settings of the store.

use crate::counts::index::KeyCountIndex;

/// Size from which storing a value twice, and again with each compaction of its key, costs more than an extra lookup
/// for each read.
const LARGE_VALUE_BYTES: u32 = 2 << 10;

/// Tuning options.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Keys per chunk of the key count index, which is in memory. Counting reads a chunk or two; smaller chunks take
    /// more memory. `None` lets the size grow with the store, from 32 to 512: 128 at a million keys.
    pub chunk_keys: Option<u32>,
    /// Size from which values are stored in the log only, so that each key in a response needs a lookup there. `None`
    /// means 2 KiB. May change each time the store is opened.
    pub large_value_bytes: Option<u32>,
    /// Whether each compaction computes etcd's compaction hash, which costs a pass over all live keys.
    pub compaction_hash: bool,
    /// Memory for the newest version of every key, without large values. A store that needs more caches its lowest keys.
    /// The index of the history may take an eighth more. See [`crate::Store::cache_step`]. May change each time the store is opened.
    pub row_cache_bytes: usize,
}

impl Options {
    /// Returns the keys per chunk of the count index.
    pub(crate) fn keys_per_chunk(&self, counts: &KeyCountIndex) -> u64 {
        self.keys_per_chunk_at(counts.total())
    }

    /// Returns the same for a store with this many live keys.
    pub(crate) fn keys_per_chunk_at(&self, live_keys: u64) -> u64 {
        let chosen = self.chunk_keys.map(|keys| u64::from(keys.max(1)));
        chosen.unwrap_or_else(|| (live_keys.isqrt() / 8).clamp(32, 512))
    }

    pub(crate) fn large_value(&self) -> usize {
        self.large_value_bytes.unwrap_or(LARGE_VALUE_BYTES) as usize
    }
}

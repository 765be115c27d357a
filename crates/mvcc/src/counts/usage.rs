//! Changes of the number and size of live keys, and of the size of their history, for parts of the key space.
//!
//! Quotas need the size of many ranges at each write, and adding up all keys would take too long. The writer therefore
//! counts what each commit adds to a part and removes from it. With the view in which they began, the sizes are complete:
//! `size(now) = size(then) + changes(now) - changes(then)`. Compaction counts the history that it removes in the same way.

use crate::Sizes;
use bytes::Bytes;
use std::sync::Arc;

/// A number of live keys and their size, or a difference of two.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Keys.
    pub keys: i64,
    /// Bytes of the keys with their newest values, encoded as `mvccpb.KeyValue`.
    pub bytes: i64,
}

impl std::ops::AddAssign for Usage {
    fn add_assign(&mut self, other: Usage) {
        self.keys += other.keys;
        self.bytes += other.bytes;
    }
}

impl std::ops::Sub for Usage {
    type Output = Usage;

    fn sub(self, other: Usage) -> Usage {
        Usage {
            keys: self.keys - other.keys,
            bytes: self.bytes - other.bytes,
        }
    }
}

/// Changes in each part of the key space since counting began.
#[derive(Clone, Debug)]
pub struct UsageChanges {
    /// First key of each part but the first, in order. Every count has a list of its own, which identifies it.
    starts: Arc<Vec<Bytes>>,
    changes: Vec<Usage>,
    /// Accounted size of the versions that were replaced, and of the deletions.
    history_added: Vec<u64>,
    /// Accounted size of the versions that compaction has removed.
    pub(crate) history_removed: Vec<u64>,
}

impl UsageChanges {
    /// Begins to count, with one part more than there are `starts`. They must be in order.
    pub(crate) fn new(starts: &[Bytes]) -> UsageChanges {
        debug_assert!(starts.is_sorted());
        UsageChanges {
            changes: vec![Usage::default(); starts.len() + 1],
            history_added: vec![0; starts.len() + 1],
            history_removed: vec![0; starts.len() + 1],
            starts: Arc::new(starts.to_vec()),
        }
    }

    /// Counts a change of `key` whose KeyValue has `kv_len` bytes. `before` is the size of the live version before it.
    pub(crate) fn record(&mut self, key: &[u8], before: Option<u64>, kv_len: u64, is_live: bool) {
        let usage = |bytes: Option<u64>| Usage {
            keys: i64::from(bytes.is_some()),
            bytes: bytes.map_or(0, |bytes| bytes as i64),
        };
        let part = self.part_of(key);
        self.changes[part] += usage(is_live.then_some(kv_len)) - usage(before);
        let obsolete = before.into_iter().chain((!is_live).then_some(kv_len));
        self.history_added[part] += obsolete.map(Sizes::of_version).sum::<u64>();
    }

    /// Returns the number of the part that contains `key`.
    pub fn part_of(&self, key: &[u8]) -> usize {
        self.starts.partition_point(|start| &start[..] <= key)
    }

    /// Returns by how many bytes the history of a part has grown; see [`crate::View::visit_history_sizes`].
    pub fn history_change(&self, part: usize) -> Option<i64> {
        Some(*self.history_added.get(part)? as i64 - self.history_removed[part] as i64)
    }

    /// Returns the first key of each part but the first.
    pub fn starts(&self) -> &[Bytes] {
        &self.starts
    }

    /// Returns the change of each part.
    pub fn changes(&self) -> &[Usage] {
        &self.changes
    }

    /// Returns whether both began at the same time, so that they can be compared.
    pub fn is_same_count(&self, other: &UsageChanges) -> bool {
        Arc::ptr_eq(&self.starts, &other.starts)
    }
}

//! Finds the cached reads that a write may have changed.
//!
//! The *stem* of a range is a prefix of all its keys. Two ranges can only have a key in common if the stem of one begins with
//! that of the other.

use super::{CacheBug, CacheKey};
use bytes::Bytes;
use model::KeyRange;
use std::collections::{BTreeMap, HashSet};
use std::ops::Bound;
use support::seeded_bugs::seeded_bug;

#[derive(Default)]
pub(super) struct StemIndex(BTreeMap<Bytes, HashSet<CacheKey>>);

impl StemIndex {
    pub(super) fn insert(&mut self, range: &KeyRange, key: CacheKey) {
        let stem = range.start().slice_ref(stem(range));
        self.0.entry(stem).or_default().insert(key);
    }

    pub(super) fn remove(&mut self, range: &KeyRange, key: &CacheKey) {
        if let Some(keys) = self.0.get_mut(stem(range)) {
            keys.remove(key);
            if keys.is_empty() {
                self.0.remove(stem(range));
            }
        }
    }

    /// Returns all reads whose range intersects with `written`, and maybe some others.
    #[seeded_bug(CacheBug::WiderRangesKept, found.extend(keys) => ())]
    pub(super) fn candidates(&self, written: &KeyRange) -> Vec<&CacheKey> {
        let stem = stem(written);
        let later = self.0.range::<[u8], _>((Bound::Included(stem), Bound::Unbounded));
        let longer = later.take_while(|(other, _)| other.starts_with(stem));
        let mut found: Vec<&CacheKey> = longer.flat_map(|(_, keys)| keys).collect();
        let mut end = Bound::Excluded(stem);
        while let Some((other, keys)) = self.0.range::<[u8], _>((Bound::Unbounded, end)).next_back() {
            let common = common_prefix(stem, other);
            if common.len() == other.len() {
                found.extend(keys);
                end = Bound::Excluded(common);
            } else {
                end = Bound::Included(common);
            }
        }
        found
    }
}

fn stem(range: &KeyRange) -> &[u8] {
    match range {
        KeyRange::Single(key) => key,
        KeyRange::Interval(start, end) => common_prefix(start, end),
        KeyRange::From(_) => &[],
    }
}

fn common_prefix<'a>(a: &'a [u8], b: &[u8]) -> &'a [u8] {
    &a[..a.iter().zip(b).take_while(|(a, b)| a == b).count()]
}

//! Key ranges, with etcd's conventions for the end.

use bytes::Bytes;
use std::ops::Bound;

/// The keys selected by a request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum KeyRange {
    /// One key.
    Single(Bytes),
    /// `[start, end)`; empty if `start >= end`.
    Interval(Bytes, Bytes),
    /// All keys from this one on.
    From(Bytes),
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> KeyRange {
        KeyRange::From(Bytes::from_static(&[0]))
    }

    /// Creates a range from its wire form: an empty `range_end` means one key, a single zero byte means all keys from
    /// `key` on (etcd server/etcdserver/txn/range.go).
    pub fn new(key: Bytes, range_end: Bytes) -> KeyRange {
        match &range_end[..] {
            [] => KeyRange::Single(key),
            [0] => KeyRange::From(key),
            _ => KeyRange::Interval(key, range_end),
        }
    }

    /// Returns the range of all keys that begin with `prefix`.
    pub fn prefix(prefix: Bytes) -> KeyRange {
        match KeyRange::after_prefix(&prefix) {
            Some(end) => KeyRange::Interval(prefix, end),
            None if prefix.is_empty() => KeyRange::all(),
            None => KeyRange::From(prefix),
        }
    }

    /// Returns the first possible key after all those that begin with `prefix`; `None` if there cannot be one.
    pub fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
        let last = prefix.iter().rposition(|byte| *byte != 0xff)?;
        let mut end = prefix[..=last].to_vec();
        end[last] += 1;
        Some(end.into())
    }

    /// Returns the first key that can be in the range.
    pub fn start(&self) -> &Bytes {
        match self {
            KeyRange::Single(start) | KeyRange::Interval(start, _) | KeyRange::From(start) => start,
        }
    }

    /// Returns `range_end` in its wire form.
    pub fn range_end(&self) -> Bytes {
        match self {
            KeyRange::Single(_) => Bytes::new(),
            KeyRange::Interval(_, end) => end.clone(),
            KeyRange::From(_) => Bytes::from_static(&[0]),
        }
    }

    /// Returns whether `key` is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::Single(start) => key == &start[..],
            KeyRange::Interval(start, end) => key >= &start[..] && key < &end[..],
            KeyRange::From(start) => key >= &start[..],
        }
    }

    /// Returns whether the range contains no key.
    pub fn is_empty(&self) -> bool {
        matches!(self, KeyRange::Interval(start, end) if start >= end)
    }

    /// Returns the bounds for an ordered map. An empty interval yields `start..start`, which ordered maps accept.
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        match self {
            KeyRange::Single(key) => (Bound::Included(key), Bound::Included(key)),
            KeyRange::Interval(start, _) if self.is_empty() => {
                (Bound::Included(start), Bound::Excluded(start))
            }
            KeyRange::Interval(start, end) => (Bound::Included(start), Bound::Excluded(end)),
            KeyRange::From(start) => (Bound::Included(start), Bound::Unbounded),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(key: &'static str, end: &'static [u8]) -> KeyRange {
        KeyRange::new(Bytes::from_static(key.as_bytes()), Bytes::from_static(end))
    }

    #[test]
    fn range_end_selects_the_type_of_range() {
        assert!(range("a", b"").contains(b"a") && !range("a", b"").contains(b"aa"));
        assert!(range("a", b"\0").contains(b"\xff") && !range("b", b"\0").contains(b"a"));
        assert!(range("a", b"c").contains(b"b") && !range("a", b"c").contains(b"c"));
        assert!(range("c", b"a").is_empty() && !range("c", b"a").contains(b"b"));
    }

    #[test]
    fn a_prefix_contains_exactly_the_keys_that_begin_with_it() {
        let bytes = [0, 1, 0xfe, 0xff];
        let mut keys = vec![Vec::new()];
        for shorter in 0..21 {
            keys.extend(bytes.map(|byte| [&keys[shorter][..], &[byte]].concat()));
        }
        for prefix in &keys {
            let range = KeyRange::prefix(prefix.clone().into());
            assert_eq!(KeyRange::new(range.start().clone(), range.range_end()), range);
            for key in &keys[1..] {
                assert_eq!(range.contains(key), key.starts_with(prefix), "{prefix:?} {key:?}");
            }
        }
    }

    #[test]
    fn bounds_of_an_empty_interval_do_not_panic_in_a_map() {
        let map = std::collections::BTreeMap::from([(b"b".to_vec(), ())]);
        let range = range("c", b"a");
        assert_eq!(map.range::<[u8], _>(range.bounds()).count(), 0);
    }
}

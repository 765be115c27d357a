//! Set of keys that a role grants: the union of its ranges.

use bytes::Bytes;
use model::KeyRange;

/// A set of keys as sorted, disjoint, non-adjacent intervals. A lookup is one binary search, regardless of the number
/// of permissions. `[a,b)` and `[b,c)` together cover `[a,c)`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct KeyRangeSet {
    intervals: Vec<Interval>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Interval {
    pub(crate) start: Bytes,
    /// Exclusive end; `None` if unbounded.
    pub(crate) end: Option<Bytes>,
}

impl Interval {
    /// Returns whether the end is after `key`.
    pub(crate) fn ends_after(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Orders by start, then by end.
    pub(crate) fn sorts_before(&self, other: &Interval) -> bool {
        self.start < other.start || (self.start == other.start && is_later(&other.end, &self.end))
    }
}

impl KeyRangeSet {
    /// Creates the set of all keys in the ranges.
    pub(crate) fn new(ranges: impl IntoIterator<Item = KeyRange>) -> KeyRangeSet {
        let mut pieces: Vec<Interval> = ranges
            .into_iter()
            .filter(|range| !range.is_empty())
            .map(interval)
            .collect();
        pieces.sort_by(|a, b| a.start.cmp(&b.start));
        let mut intervals: Vec<Interval> = Vec::with_capacity(pieces.len());
        for piece in pieces {
            match intervals.last_mut() {
                Some(last) if reaches(&last.end, &piece.start) => {
                    if is_later(&piece.end, &last.end) {
                        last.end = piece.end;
                    }
                }
                _ => intervals.push(piece),
            }
        }
        KeyRangeSet { intervals }
    }

    /// Returns the parts of a range that are in the set, in order.
    pub(crate) fn intersect(&self, range: &KeyRange) -> Vec<KeyRange> {
        if let KeyRange::Single(key) = range {
            return self.contains(key).then(|| range.clone()).into_iter().collect();
        }
        let end = match range {
            KeyRange::Interval(_, end) => Some(end),
            _ => None,
        };
        let parts = self.intervals.iter().map(|interval| {
            let start = interval.start.clone().max(range.start().clone());
            match [interval.end.as_ref(), end].into_iter().flatten().min() {
                Some(end) => KeyRange::Interval(start, end.clone()),
                None => KeyRange::From(start),
            }
        });
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// Returns whether a key is in the set.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.at(key).is_some()
    }

    /// Returns the interval that contains a key.
    pub(crate) fn at(&self, key: &[u8]) -> Option<&Interval> {
        let after = self
            .intervals
            .partition_point(|interval| &interval.start[..] <= key);
        let found = self.intervals.get(after.checked_sub(1)?)?;
        found.ends_after(key).then_some(found)
    }
}

pub(crate) fn interval(range: KeyRange) -> Interval {
    match range {
        KeyRange::Single(key) => {
            // The next possible key.
            let end = [&key[..], b"\0"].concat();
            Interval {
                start: key,
                end: Some(end.into()),
            }
        }
        KeyRange::Interval(start, end) => Interval {
            start,
            end: Some(end),
        },
        KeyRange::From(start) => Interval { start, end: None },
    }
}

fn reaches(end: &Option<Bytes>, start: &Bytes) -> bool {
    end.as_ref().is_none_or(|end| end >= start)
}

fn is_later(a: &Option<Bytes>, b: &Option<Bytes>) -> bool {
    match (a, b) {
        (_, None) => false,
        (None, Some(_)) => true,
        (Some(a), Some(b)) => a > b,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a search returns keys outside the granted ranges, or misses some within.
    #[test]
    fn an_intersection_contains_exactly_the_common_keys() {
        let range = |start: &'static str, end: &'static str| KeyRange::new(start.into(), end.into());
        let ranges = [
            range("b", ""),
            range("c", "e"),
            range("d", "b"),
            range("g", "\0"),
            range("a", "\0"),
            range("a", "z"),
        ];
        for granted in &ranges {
            let set = KeyRangeSet::new([granted.clone(), range("h", "i"), range("x", "")]);
            for requested in &ranges {
                let parts = set.intersect(requested);
                for key in ["a", "b", "b\0", "c", "d", "e", "g", "h", "i", "x", "x\0", "z"] {
                    let found = parts.iter().filter(|part| part.contains(key.as_bytes())).count();
                    let expected = set.contains(key.as_bytes()) && requested.contains(key.as_bytes());
                    assert_eq!(
                        found,
                        usize::from(expected),
                        "{key} in {granted:?} and {requested:?}"
                    );
                }
            }
        }
    }
    use crate::auth::grants::{Access, Grants, RecentTrees, RolePermissions};
    use model::pb::authpb::{Permission, Role};
    use proptest::prelude::*;

    impl KeyRangeSet {
        /// Asks on behalf of a user whose only role grants this set.
        fn covers(&self, range: &KeyRange) -> bool {
            let permission = |range: KeyRange| Permission {
                key: range.start().clone(),
                range_end: range.range_end(),
                ..Permission::default()
            };
            let everything = KeyRange::From(Bytes::new());
            let role = RolePermissions::new(Role {
                key_permission: self.intersect(&everything).into_iter().map(permission).collect(),
                ..Role::default()
            });
            let grants = Grants {
                roles: &[role.into()].into(),
                access: Access::Read,
            };
            grants.covers(range, &RecentTrees::default())
        }
    }

    fn range(key: &str, end: &str) -> KeyRange {
        KeyRange::new(
            Bytes::copy_from_slice(key.as_bytes()),
            Bytes::copy_from_slice(end.as_bytes()),
        )
    }

    #[test]
    fn adjacent_ranges_are_merged() {
        let both = KeyRangeSet::new([range("b", "c"), range("a", "b"), range("x", "")]);
        assert!(both.covers(&range("a", "c")) && both.covers(&range("aa", "bz")));
        assert!(!both.covers(&range("a", "c\0")) && !both.covers(&range("a", "\0")));
        assert!(both.covers(&range("x", "")) && !both.covers(&range("x\0", "")));
        assert!(both.covers(&range("x", "x\0")) && !both.covers(&range("x", "y")));
        let gap = KeyRangeSet::new([range("a", "b"), range("b\0", "c")]);
        assert!(!gap.covers(&range("a", "c")));
        let closed = KeyRangeSet::new([range("a", "b"), range("b", ""), range("b\0", "c")]);
        assert!(closed.covers(&range("a", "c")));
    }

    #[test]
    fn only_an_unbounded_range_covers_an_unbounded_range() {
        let open = KeyRangeSet::new([range("b", "\0"), range("a", "c")]);
        assert!(open.covers(&range("a", "\0")) && open.covers(&range("z", "")));
        assert!(!open.covers(&range("A", "\0")));
        assert!(!KeyRangeSet::new([range("a", "\u{10ffff}")]).covers(&range("a", "\0")));
    }

    #[test]
    fn an_empty_interval_must_start_in_the_set() {
        let set = KeyRangeSet::new([range("b", "c")]);
        assert!(set.covers(&range("b", "a")) && set.covers(&range("b", "b")));
        assert!(!set.covers(&range("a", "A")) && !set.covers(&range("c", "b")));
        // Granting an empty range has no effect.
        assert!(!KeyRangeSet::new([range("b", "a")]).contains(b"b"));
    }

    /// Returns all keys of up to two letters out of three, few enough for an exhaustive test.
    fn keys() -> Vec<Bytes> {
        let letters = [b"a", b"b", b"c"];
        let one = letters.map(|letter| letter.to_vec());
        let two = letters
            .iter()
            .flat_map(|a| letters.map(|b| [&a[..], &b[..]].concat()));
        one.into_iter().chain(two).map(Bytes::from).collect()
    }

    fn some_range() -> impl Strategy<Value = KeyRange> {
        let key = prop::sample::select(keys());
        let end = prop_oneof![
            1 => Just(Bytes::new()),
            1 => Just(Bytes::from_static(b"\0")),
            4 => prop::sample::select(keys()),
        ];
        (key, end).prop_map(|(key, end)| KeyRange::new(key, end))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4000))]

        /// Catches a covered range with a key that was not granted, and a granted range that is not covered.
        #[test]
        fn the_set_covers_exactly_the_granted_keys(
            granted in prop::collection::vec(some_range(), 0..6),
            requested in some_range(),
        ) {
            let set = KeyRangeSet::new(granted.clone());
            let may = |key: &[u8]| granted.iter().any(|range| range.contains(key));
            // Includes keys after each key of the alphabet, and after all of them.
            let dense = keys().into_iter().flat_map(|key| {
                let behind = [&key[..], b"\0"].concat();
                [key.to_vec(), behind]
            });
            let dense: Vec<Vec<u8>> = dense.chain([b"\xff\xff".to_vec()]).collect();
            for key in &dense {
                prop_assert_eq!(set.contains(key), may(key));
            }
            if !requested.is_empty() {
                let mut inside = dense.iter().filter(|key| requested.contains(key));
                prop_assert_eq!(set.covers(&requested), inside.all(|key| may(key)));
            }
        }
    }
}

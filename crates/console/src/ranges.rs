//! Ranges of keys with a common prefix, and what remains of ranges after a position.

use bytes::Bytes;
use model::KeyRange;

/// Returns the range of all keys that begin with `prefix`.
pub fn with_prefix(prefix: &Bytes) -> KeyRange {
    KeyRange::prefix(prefix.clone())
}

/// Returns the parts of sorted ranges at or after `start`.
pub(crate) fn starting_at(ranges: &[KeyRange], start: &Bytes) -> Vec<KeyRange> {
    let parts = ranges.iter().map(|range| match range {
        KeyRange::Single(key) if key < start => KeyRange::Interval(start.clone(), start.clone()),
        KeyRange::Single(_) => range.clone(),
        KeyRange::Interval(first, end) => KeyRange::Interval(first.max(start).clone(), end.clone()),
        KeyRange::From(first) => KeyRange::From(first.max(start).clone()),
    });
    parts.filter(|part| !part.is_empty()).collect()
}

/// Returns the part of a range at or after `start`, which can be empty.
pub(crate) fn rest(range: &KeyRange, start: &Bytes) -> KeyRange {
    let rest = starting_at(std::slice::from_ref(range), start).pop();
    rest.unwrap_or_else(|| KeyRange::Interval(start.clone(), start.clone()))
}

/// Returns the parts of sorted ranges within another range.
pub(crate) fn intersect(ranges: &[KeyRange], other: &KeyRange) -> Vec<KeyRange> {
    let limit = match other {
        KeyRange::Single(key) if ranges.iter().any(|range| range.contains(key)) => {
            return vec![other.clone()];
        }
        KeyRange::Single(_) => return Vec::new(),
        KeyRange::From(start) => return starting_at(ranges, start),
        KeyRange::Interval(_, limit) => limit,
    };
    let parts = starting_at(ranges, other.start())
        .into_iter()
        .map(|range| match range {
            KeyRange::Single(key) if key >= limit => KeyRange::Interval(limit.clone(), limit.clone()),
            KeyRange::Single(key) => KeyRange::Single(key),
            KeyRange::Interval(first, end) => KeyRange::Interval(first, end.min(limit.clone())),
            KeyRange::From(first) => KeyRange::Interval(first, limit.clone()),
        });
    parts.filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_selects_exactly_the_keys_that_begin_with_it() {
        let keys: [&[u8]; 8] = [
            b"\0",
            b"a",
            b"a\0",
            b"a\xff",
            b"a\xff\xff",
            b"b",
            b"\xff",
            b"\xff\xff",
        ];
        for prefix in keys.into_iter().chain([&b""[..]]) {
            let range = with_prefix(&Bytes::copy_from_slice(prefix));
            for key in keys {
                assert_eq!(
                    range.contains(key),
                    key.starts_with(prefix),
                    "{key:?} in {prefix:?}"
                );
            }
        }
    }

    #[test]
    fn parts_of_ranges_contain_the_same_keys_as_the_conditions() {
        let interval = |start: &'static str, end: &'static str| KeyRange::new(start.into(), end.into());
        let ranges = [
            interval("a", ""),
            interval("b", "bc"),
            interval("c", "e"),
            interval("x", "\0"),
        ];
        let keys = ["a", "b", "ba", "bb", "bc", "c", "ca", "d", "e", "x", "xa", "y"];
        let count = |parts: &[KeyRange], key: &str| {
            let found = parts.iter().filter(|range| range.contains(key.as_bytes()));
            found.count()
        };
        for limit in keys {
            let limit = Bytes::from(limit);
            let (after, inside) = (
                starting_at(&ranges, &limit),
                intersect(&ranges, &with_prefix(&limit)),
            );
            for key in keys {
                let allowed = count(&ranges, key);
                let is_after = key.as_bytes() >= &limit[..];
                assert_eq!(
                    count(&after, key),
                    if is_after { allowed } else { 0 },
                    "{key} from {limit:?}"
                );
                let is_inside = key.as_bytes().starts_with(&limit);
                assert_eq!(
                    count(&inside, key),
                    if is_inside { allowed } else { 0 },
                    "{key} in {limit:?}"
                );
            }
        }
    }
}

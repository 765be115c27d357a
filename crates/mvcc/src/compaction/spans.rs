//! Spans of keys, each with the revision of its newest deletion, and how many of them become fewer.
//!
//! A merged span also covers the keys in between, so it can only cancel more watches, never hide a deletion. The aim is
//! to cover few keys that are watched separately. Clients watch a directory such as `/services/mail/`, so a merge stays
//! within one directory for as long as it can, and begins with the directory that has the most spans.
//!
//! A stored span has its newest revision (8 bytes), followed by its first and last key. Each key follows its length (2
//! bytes), and is cut at 512 bytes. An empty last key equals the first. Integers are big-endian.

use super::deletions::corrupt;
use crate::Result;
use model::{KeyRange, Revision};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Longer keys are cut, and stand for all keys that begin in the same way.
const KEY_BYTES_MAX: usize = 512;

#[derive(Clone, Copy)]
pub(super) struct Limits {
    spans: usize,
    key_bytes: usize,
}

pub(super) const LIMITS: Limits = Limits {
    spans: 8192,
    key_bytes: 1 << 20,
};

/// The keys from `first` to `last`, both included.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Span<'a> {
    first: &'a [u8],
    last: &'a [u8],
    pub(super) revision: Revision,
}

impl<'a> Span<'a> {
    pub(super) fn of_key(key: &'a [u8], revision: Revision) -> Span<'a> {
        let (first, last) = (cut(key), cut(key));
        Span {
            first,
            last,
            revision,
        }
    }

    pub(super) fn overlaps(&self, range: &KeyRange) -> bool {
        let begins_in_time = match range.bounds().1 {
            Bound::Included(end) => self.first <= end,
            Bound::Excluded(end) => self.first < end,
            Bound::Unbounded => true,
        };
        begins_in_time && cut(range.start()) <= self.last
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.revision.0.to_be_bytes());
        let last = if self.is_one_key() { &[] } else { self.last };
        for key in [self.first, last] {
            out.extend_from_slice(&(key.len() as u16).to_be_bytes());
            out.extend_from_slice(key);
        }
    }

    pub(super) fn decode_all(mut row: &'a [u8]) -> impl Iterator<Item = Result<Span<'a>>> {
        std::iter::from_fn(move || {
            (!row.is_empty()).then(|| {
                Span::decode(&mut row).ok_or_else(|| {
                    row = &[];
                    corrupt()
                })
            })
        })
    }

    fn decode(row: &mut &'a [u8]) -> Option<Span<'a>> {
        let revision = Revision(i64::from_be_bytes(row.split_off(..8)?.try_into().ok()?));
        let mut key = || {
            let len = u16::from_be_bytes(row.split_off(..2)?.try_into().ok()?);
            row.split_off(..usize::from(len))
        };
        let (first, last) = (key()?, key()?);
        let last = if last.is_empty() { first } else { last };
        Some(Span {
            first,
            last,
            revision,
        })
    }

    fn is_one_key(&self) -> bool {
        std::ptr::eq(self.first, self.last) || self.first == self.last
    }

    fn key_bytes(&self) -> usize {
        self.first.len() + if self.is_one_key() { 0 } else { self.last.len() }
    }

    fn extend(&mut self, later: &Span<'a>) {
        self.last = self.last.max(later.last);
        self.revision = self.revision.max(later.revision);
    }
}

/// The keys of some spans, as disjoint spans by their first key.
#[derive(Default)]
pub(super) struct SpanSet<'a>(BTreeMap<&'a [u8], Span<'a>>);

impl<'a> SpanSet<'a> {
    pub(super) fn insert(&mut self, mut span: Span<'a>) {
        while let Some(other) = self
            .last_before(Bound::Included(span.last))
            .filter(|other| other.last >= span.first)
        {
            self.0.remove(other.first);
            span.first = span.first.min(other.first);
            span.extend(&other);
        }
        self.0.insert(span.first, span);
    }

    pub(super) fn overlaps(&self, range: &KeyRange) -> bool {
        self.last_before(range.bounds().1)
            .is_some_and(|span| span.overlaps(range))
    }

    fn last_before(&self, end: Bound<&[u8]>) -> Option<Span<'a>> {
        let (_, span) = self.0.range::<[u8], _>((Bound::Unbounded, end)).next_back()?;
        Some(*span)
    }
}

fn cut(key: &[u8]) -> &[u8] {
    &key[..key.len().min(KEY_BYTES_MAX)]
}

/// Returns sorted spans within `limits`, which cover each of `spans` with at least its revision.
pub(super) fn merge(mut spans: Vec<Span<'_>>, limits: Limits) -> Vec<Span<'_>> {
    // The stable sort profits from the runs that are in order already.
    spans.sort_by(|one, other| one.first.cmp(other.first));
    spans.dedup_by(|later, span| {
        let overlaps = later.first <= span.last;
        if overlaps {
            span.extend(later);
        }
        overlaps
    });
    spans = close_gaps(spans, limits.spans);
    while spans.len() > 1 && spans.iter().map(Span::key_bytes).sum::<usize>() > limits.key_bytes {
        let count = spans.len() * 3 / 4;
        spans = close_gaps(spans, count);
    }
    spans
}

/// Merges neighbours until only `count` spans are left.
fn close_gaps(spans: Vec<Span<'_>>, count: usize) -> Vec<Span<'_>> {
    if spans.len() <= count {
        return spans;
    }
    let mut gaps = gaps(&spans);
    let closed = spans.len() - count;
    gaps.select_nth_unstable(closed - 1);
    let mut joins_previous = vec![false; spans.len()];
    for gap in &gaps[..closed] {
        joins_previous[gap.before] = true;
    }
    let mut merged: Vec<Span<'_>> = Vec::with_capacity(count);
    for (span, joins_previous) in spans.into_iter().zip(joins_previous) {
        match merged.last_mut() {
            Some(previous) if joins_previous => previous.extend(&span),
            _ => merged.push(span),
        }
    }
    merged
}

/// The keys between two neighbouring spans. The lowest gap is closed first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Gap {
    /// Number of directories that it leaves or enters.
    depth: usize,
    /// Number of gaps in the directory that both neighbours are in.
    crowd: Reverse<usize>,
    shared_bytes: Reverse<usize>,
    /// Position of the span after it.
    before: usize,
}

fn gaps(spans: &[Span<'_>]) -> Vec<Gap> {
    let is_separator = |byte: &u8| matches!(byte, b'/' | b':');
    let mut gaps = Vec::with_capacity(spans.len());
    // For each gap, the number of its directory in `crowds`.
    let (mut directories, mut crowds) = (Vec::with_capacity(spans.len()), Vec::<usize>::new());
    // The length and the number of each directory around the current span, outermost first.
    let mut open: Vec<(usize, usize)> = Vec::new();
    for (before, pair) in (1..).zip(spans.windows(2)) {
        let (left, right) = (pair[0].last, pair[1].first);
        let shared = left
            .iter()
            .zip(right)
            .take_while(|(one, other)| one == other)
            .count();
        let length = left[..shared]
            .iter()
            .rposition(is_separator)
            .map_or(0, |at| at + 1);
        while open.pop_if(|(inner, _)| *inner > length).is_some() {}
        let directory = match open.last() {
            Some((outer, number)) if *outer == length => *number,
            _ => {
                open.push((length, crowds.len()));
                crowds.push(0);
                crowds.len() - 1
            }
        };
        crowds[directory] += 1;
        directories.push(directory);
        let depth = |key: &[u8]| key[shared..].iter().filter(|byte| is_separator(byte)).count();
        gaps.push(Gap {
            depth: depth(left).max(depth(right)),
            crowd: Reverse(0),
            shared_bytes: Reverse(shared),
            before,
        });
    }
    for (gap, directory) in gaps.iter_mut().zip(directories) {
        gap.crowd = Reverse(crowds[directory]);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;
    use support::SplitMix64;

    /// Merges deletions in several rounds, through their encoding. The key at position `n` has revision `n + 2`.
    fn record(keys: &[Vec<u8>], limits: Limits) -> Vec<u8> {
        let mut row = Vec::new();
        for round in Vec::from_iter((2..).zip(keys)).chunks(limits.spans) {
            let mut spans = Vec::from_iter(Span::decode_all(&row).map(Result::unwrap));
            spans.extend(round.iter().map(|(at, key)| Span::of_key(key, Revision(*at))));
            let merged = merge(spans, limits);
            assert!(merged.len() <= limits.spans);
            assert!(merged.iter().map(Span::key_bytes).sum::<usize>() <= limits.key_bytes);
            let mut next = Vec::new();
            merged.iter().for_each(|span| span.encode(&mut next));
            row = next;
        }
        row
    }

    fn newest(row: &[u8], range: &KeyRange) -> i64 {
        let spans = Span::decode_all(row).map(Result::unwrap);
        let found = spans.filter(|span| span.overlaps(range));
        found.map(|span| span.revision.0).max().unwrap_or(0)
    }

    #[test]
    fn no_merge_hides_a_deletion() {
        for seed in 0..200 {
            let mut rng = SplitMix64(seed);
            let (spans, key_bytes) = (
                1 + rng.below(20) as usize,
                2 * KEY_BYTES_MAX + rng.below(4000) as usize,
            );
            let mut key = || {
                let mut key = vec![b'a'; [0, 1, KEY_BYTES_MAX - 2][rng.below(3) as usize]];
                key.extend((0..=rng.below(4)).map(|_| b"\0/:ab\xff"[rng.below(6) as usize]));
                key
            };
            let keys = Vec::from_iter((0..60).map(|_| key()));
            let row = record(&keys, Limits { spans, key_bytes });
            for _ in 0..40 {
                let (one, other) = (key(), key());
                for range in [
                    KeyRange::Single(one.clone().into()),
                    KeyRange::prefix(one.clone().into()),
                    KeyRange::Interval(one.clone().into(), other.into()),
                    KeyRange::From(one.into()),
                ] {
                    let deleted = (2..).zip(&keys).filter(|(_, key)| range.contains(key)).last();
                    assert!(
                        newest(&row, &range) >= deleted.map_or(0, |(at, _)| at),
                        "seed {seed}"
                    );
                }
            }
        }
    }

    #[test]
    fn busy_keys_do_not_cover_quiet_directories() {
        // `#` is one of 100 numbers, and `*` is new every time. Each quiet directory has had one early deletion.
        let layouts = [
            ("/services/#/", &["/jobs/*", "/tmp/*"][..]),
            (
                "/services/prod/quiet-#/",
                &["/services/prod/a/*", "/services/prod/z/*", "/n/*/lock"],
            ),
            (
                "/tenants/#/config/",
                &["/tenants/#/a-locks/*", "/tenants/#/sessions/*"],
            ),
            (
                "/services/#/quiet/",
                &["/services/#/a", "/services/#/z", "/jobs/*/a", "/jobs/*/b"],
            ),
            ("tenant:#:config:", &["tenant:#:a:*", "tenant:#:z:*"]),
            ("quiet-#-", &["a-*", "z-*"]),
        ];
        for (quiet, busy) in layouts {
            let mut rng = SplitMix64(1);
            let directories = Vec::from_iter((0..100).map(|number| quiet.replace('#', &number.to_string())));
            let mut keys = Vec::from_iter(directories.iter().map(|directory| format!("{directory}old")));
            for _ in 0..4000 {
                let (number, new) = (rng.below(100).to_string(), format!("{:016x}", rng.next()));
                keys.extend(
                    busy.iter()
                        .map(|key| key.replace('#', &number).replace('*', &new)),
                );
            }
            let keys = Vec::from_iter(keys.into_iter().map(String::into_bytes));
            let row = record(&keys, Limits { spans: 800, ..LIMITS });
            for directory in directories {
                let found = newest(&row, &KeyRange::prefix(directory.clone().into()));
                assert!(found < 102, "{directory} is covered by {busy:?}");
            }
        }
    }

    #[test]
    fn a_cut_row_is_an_error() {
        let mut row = Vec::new();
        Span::of_key(b"key", Revision(300)).encode(&mut row);
        assert_eq!(row, b"\0\0\0\0\0\0\x01\x2c\0\x03key\0\0");
        for len in 1..row.len() {
            assert!(matches!(
                Vec::from_iter(Span::decode_all(&row[..len]))[..],
                [Err(_)]
            ));
        }
    }
}

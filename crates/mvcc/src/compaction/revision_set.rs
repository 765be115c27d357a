//! A set of log positions, with the approximate size of each record, in 8 bytes per element.

use crate::{Error, Result};
use model::{Revision, RevisionKey};
use std::collections::BTreeMap;

/// An element has the low bits of the main revision, then the sub revision, then the size.
const MAIN_BITS: u32 = 16;
const SUB_BITS: u32 = 40;
const SIZE_BITS: u32 = 8;
/// Sizes are floating-point numbers with this many bits after the first one.
const MANTISSA_BITS: u32 = 3;

/// The highest sub revision of a store.
pub(crate) const SUB_MAX: i64 = (1 << SUB_BITS) - 1;

/// Collects the elements of a [`RevisionSet`], in any order.
#[derive(Default)]
pub(crate) struct RevisionSetBuilder(RevisionSet);

/// Sorted elements, by the high bits of their main revisions.
#[derive(Default)]
pub(crate) struct RevisionSet(BTreeMap<i64, Vec<u64>>);

impl RevisionSetBuilder {
    pub(crate) fn insert(&mut self, at: RevisionKey, bytes: u64) -> Result<()> {
        if !(0..=SUB_MAX).contains(&at.sub) {
            return Err(Error::Corrupt(format!(
                "revision {}/{} is invalid",
                at.main, at.sub
            )));
        }
        let (span, position) = split(at);
        self.0
            .0
            .entry(span)
            .or_default()
            .push(position << SIZE_BITS | encode_size(bytes));
        Ok(())
    }

    pub(crate) fn build(mut self) -> RevisionSet {
        for elements in self.0.0.values_mut() {
            elements.sort_unstable();
            elements.dedup_by_key(|element| *element >> SIZE_BITS);
            elements.shrink_to_fit();
        }
        self.0
    }
}

impl RevisionSet {
    pub(crate) fn contains(&self, at: RevisionKey) -> bool {
        let (span, position) = split(at);
        self.0.get(&span).is_some_and(|elements| {
            elements
                .binary_search_by_key(&position, |element| element >> SIZE_BITS)
                .is_ok()
        })
    }

    /// Returns the number of elements from `first` to `last`, and the sum of their sizes.
    pub(crate) fn measure(&self, first: RevisionKey, last: RevisionKey) -> (u64, u64) {
        let (first, last) = (split(first), split(last));
        let (mut count, mut bytes) = (0, 0);
        for (span, elements) in self.0.range(first.0..=last.0.max(first.0)) {
            let start = elements.partition_point(|element| (*span, element >> SIZE_BITS) < first);
            let end = elements.partition_point(|element| (*span, element >> SIZE_BITS) <= last);
            let within = &elements[start..end.max(start)];
            count += within.len() as u64;
            bytes += within.iter().map(|element| decode_size(*element)).sum::<u64>();
        }
        (count, bytes)
    }

    /// Returns the elements in order.
    pub(crate) fn into_positions(self) -> impl Iterator<Item = RevisionKey> + Send {
        self.0.into_iter().flat_map(|(span, elements)| {
            elements.into_iter().map(move |element| RevisionKey {
                main: Revision(span << MAIN_BITS | (element >> (SUB_BITS + SIZE_BITS)) as i64),
                sub: (element >> SIZE_BITS) as i64 & SUB_MAX,
            })
        })
    }
}

/// Returns the span of a position, and its place within that.
fn split(at: RevisionKey) -> (i64, u64) {
    let low = at.main.0 as u64 & ((1 << MAIN_BITS) - 1);
    (
        at.main.0 >> MAIN_BITS,
        low << SUB_BITS | at.sub.clamp(0, SUB_MAX) as u64,
    )
}

fn encode_size(bytes: u64) -> u64 {
    let bytes = bytes.clamp(1 << MANTISSA_BITS, u32::MAX.into());
    let shift = bytes.ilog2() - MANTISSA_BITS;
    u64::from(shift) << MANTISSA_BITS | (bytes >> shift) & ((1 << MANTISSA_BITS) - 1)
}

/// Rounds up, by at most an eighth.
fn decode_size(element: u64) -> u64 {
    let size = element & ((1 << SIZE_BITS) - 1);
    let mantissa = size & ((1 << MANTISSA_BITS) - 1) | 1 << MANTISSA_BITS;
    (mantissa + 1) << (size >> MANTISSA_BITS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use support::SplitMix64;

    #[test]
    fn the_set_agrees_with_a_map() {
        let mut random = SplitMix64(1);
        let position = |random: &mut SplitMix64| RevisionKey {
            main: Revision(random.pick(&[0, 65_530, 1 << 40, i64::MAX - 20]) + random.below(12) as i64),
            sub: random.pick(&[0, 1, 300, SUB_MAX]),
        };
        let (mut builder, mut map) = (RevisionSetBuilder::default(), BTreeMap::new());
        for _ in 0..120 {
            let at = position(&mut random);
            let bytes = *map.entry(at).or_insert(8 + random.below(1 << 22));
            builder.insert(at, bytes).unwrap();
        }
        let set = builder.build();
        for _ in 0..1000 {
            let (first, last) = (position(&mut random), position(&mut random));
            assert_eq!(set.contains(first), map.contains_key(&first));
            let within: Vec<u64> = map
                .iter()
                .filter(|(at, _)| (first..=last).contains(at))
                .map(|(_, bytes)| *bytes)
                .collect();
            let (count, bytes) = set.measure(first, last);
            let exact: u64 = within.iter().sum();
            assert_eq!(count, within.len() as u64);
            assert!((exact..=exact + exact / 8).contains(&bytes));
        }
        assert!(set.into_positions().eq(map.into_keys()));
    }
}

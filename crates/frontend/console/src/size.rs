//! Size of the keys in some ranges: exact in slices, or estimated at once.

use crate::ranges;
use bytes::Bytes;
use model::KeyRange;
use mvcc::{Read, Result, View};
use std::ops::ControlFlow;

/// Keys that a slice reads: some hundredths of a second.
pub(crate) const SLICE_KEYS: usize = 50_000;
/// Parts of a range that an estimate samples, and keys per part.
const PARTS: usize = 128;
const SAMPLE_KEYS: usize = 64;
/// A sample is skewed if its largest key has this many times the median size.
const SKEW: usize = 8;

/// Result of a part of a measurement.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct SizeSlice {
    /// Size of the keys that were read, with their latest values.
    pub bytes: i64,
    /// First key that has not been read; `None` at the end.
    pub next: Option<Bytes>,
}

/// Measures the next keys of sorted ranges that begin with `prefix`, from `start` on.
pub fn measure(view: &View, keys: &[KeyRange], prefix: &Bytes, start: &Bytes) -> Result<SizeSlice> {
    let keys = ranges::starting_at(&ranges::within(keys, prefix), start);
    let (sizes, next) = read(view, &keys, SLICE_KEYS)?;
    let bytes = sizes.iter().sum::<usize>() as i64;
    Ok(SizeSlice { bytes, next })
}

/// Estimates the size of sorted ranges from a sample of each of their parts.
pub(crate) fn estimate(view: &View, keys: &[KeyRange]) -> Result<i64> {
    let mut total = 0.0;
    let mut spare_keys = SLICE_KEYS;
    for part in keys
        .iter()
        .flat_map(|range| parts(view, range, PARTS.div_ceil(keys.len())))
    {
        let count = view.count(&part, 0)? as usize;
        let part = [part];
        let (mut sizes, _) = read(view, &part, SAMPLE_KEYS)?;
        sizes.sort_unstable();
        let (Some(largest), Some(median)) = (sizes.last(), sizes.get(sizes.len() / 2)) else {
            continue;
        };
        // A few large values must not stand for all keys of the part. If the spare keys run out, large values are
        // common, and the samples represent them.
        if *largest > SKEW * median && spare_keys > SAMPLE_KEYS {
            (sizes, _) = read(view, &part, spare_keys)?;
            spare_keys -= sizes.len();
        }
        total += sizes.iter().sum::<usize>() as f64 / sizes.len() as f64 * count as f64;
    }
    Ok(total as i64)
}

/// Splits a range into about `max` parts with similar numbers of keys.
fn parts(view: &View, range: &KeyRange, max: usize) -> Vec<KeyRange> {
    let mut parts = Vec::new();
    let mut start = Bytes::copy_from_slice(range.start());
    for point in view.split_points(range, max) {
        if point > start {
            parts.push(KeyRange::Interval(start, point.clone()));
            start = point;
        }
    }
    parts.extend(ranges::starting_at(std::slice::from_ref(range), &start));
    parts
}

/// Returns the sizes of the first `max` keys, and the key after them.
fn read(view: &View, keys: &[KeyRange], max: usize) -> Result<(Vec<usize>, Option<Bytes>)> {
    let (mut sizes, mut next) = (Vec::new(), None);
    for range in keys {
        view.visit(range, 0, &mut |version| {
            if sizes.len() == max {
                next = Some(Bytes::copy_from_slice(version.key()));
                return Ok(ControlFlow::Break(()));
            }
            sizes.push(version.bytes());
            Ok(ControlFlow::Continue(()))
        })?;
        if next.is_some() {
            break;
        }
    }
    Ok((sizes, next))
}

//! Size of the keys in some ranges: exact in slices, or estimated at once.

use crate::error::Result;
use crate::execution::reader::{Reader, at_once};
use crate::execution::source::VersionVisitor;
use crate::ranges;
use bytes::Bytes;
use model::KeyRange;
use mvcc::View;
use std::ops::ControlFlow;

/// Keys that are read before a query decides whether to go on: some hundredths of a second.
pub(crate) const PAGE_KEYS: usize = 50_000;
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
pub fn measure(view: &View, keys: &[KeyRange], prefix: &Bytes, start: &Bytes) -> mvcc::Result<SizeSlice> {
    let rest = ranges::rest(&ranges::with_prefix(prefix), start);
    at_once(page(&Reader::of_view(view, keys), &rest))
}

/// Measures the first keys of a range.
pub(crate) async fn page(reader: &Reader<'_>, range: &KeyRange) -> Result<SizeSlice> {
    let mut bytes = 0;
    let (_, next) = read(reader, range, PAGE_KEYS, |size| bytes += size as i64).await?;
    Ok(SizeSlice { bytes, next })
}

/// Estimates the size of a range from a sample of each of its parts.
pub(crate) async fn estimate(reader: &Reader<'_>, range: &KeyRange) -> Result<i64> {
    let mut total = 0.0;
    let mut spare_keys = PAGE_KEYS;
    let readable = reader.readable(range);
    for range in &readable {
        for part in parts(reader, range, PARTS.div_ceil(readable.len())) {
            let count = reader.count(&part).await?;
            let mut sizes = Vec::new();
            let (mut keys, _) = read(reader, &part, SAMPLE_KEYS, |size| sizes.push(size)).await?;
            sizes.sort_unstable();
            let (Some(largest), Some(median)) = (sizes.last(), sizes.get(sizes.len() / 2)) else {
                continue;
            };
            let mut bytes: usize = sizes.iter().sum();
            // A few large values must not stand for all keys of the part. If the spare keys run out, large values are
            // common, and the samples represent them.
            if *largest > SKEW * median && spare_keys > SAMPLE_KEYS {
                bytes = 0;
                (keys, _) = read(reader, &part, spare_keys, |size| bytes += size).await?;
                spare_keys -= keys;
            }
            total += bytes as f64 / keys.max(1) as f64 * count as f64;
        }
    }
    Ok(total as i64)
}

/// Splits a range into about `max` parts with similar numbers of keys.
fn parts(reader: &Reader<'_>, range: &KeyRange, max: usize) -> Vec<KeyRange> {
    let mut parts = Vec::new();
    let mut start = range.start().clone();
    for point in reader.splits(range, max) {
        if point > start {
            parts.push(KeyRange::Interval(start, point.clone()));
            start = point;
        }
    }
    parts.push(ranges::rest(range, &start));
    parts
}

/// Passes the sizes of the first `max` keys to `add`. Returns their number, and the key after them.
async fn read(
    reader: &Reader<'_>,
    range: &KeyRange,
    max: usize,
    mut add: impl FnMut(usize) + Send,
) -> Result<(usize, Option<Bytes>)> {
    let mut keys = 0;
    let visit: &mut VersionVisitor<'_> = &mut |version| {
        if keys == max {
            return Ok(version.stop());
        }
        keys += 1;
        add(version.bytes());
        Ok(ControlFlow::Continue(()))
    };
    let next = reader.scan(range, visit).await?;
    Ok((keys, next))
}

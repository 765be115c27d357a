//! Chooses the extents to rewrite. Those with the smallest retained share free the most space for each byte written.

use super::retained::Retained;
use crate::MvccBug;
use bytes::Bytes;
use model::RevisionKey;
use std::ops::RangeInclusive;
use storage::Extent;
use support::seeded_bugs::seeded_bug;

/// Neighbours are rewritten together, up to this size, so that their remains do not become many small extents.
const REWRITE_BYTES_MAX: u64 = 64 << 20;

/// An extent with a smaller retained share is so cheap to rewrite that it never waits.
const CHEAP_SHARE: f64 = 0.1;

/// How many obsolete bytes may stay. The longer an extent waits, the less of it has to be copied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tolerance {
    None,
    HalfOfRetained,
}

/// One call of the engine.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Rewrite {
    pub(crate) keys: RangeInclusive<Bytes>,
    /// Whether any record within `keys` is retained.
    pub(crate) keeps_some: bool,
    bytes: u64,
}

/// Returns the rewrites, with the oldest records last.
pub(super) fn rewrites(retained: &Retained, mut extents: Vec<Extent>, tolerance: Tolerance) -> Vec<Rewrite> {
    extents.sort_by(|one, other| one.keys.start().cmp(other.keys.start()));
    let compression = compression(retained, &extents);
    let shares: Vec<f64> = extents
        .iter()
        .map(|extent| retained_share(retained, extent, compression))
        .collect();
    let obsolete_in = |index: usize| extents[index].bytes as f64 * (1.0 - shares[index]);
    let mut obsolete: f64 = (0..extents.len()).map(obsolete_in).sum();
    let allowed = (extents.iter().map(|extent| extent.bytes as f64).sum::<f64>() - obsolete) / 2.0;
    let mut order: Vec<usize> = (0..extents.len()).filter(|index| shares[*index] < 1.0).collect();
    order.sort_by(|one, other| shares[*one].total_cmp(&shares[*other]));
    // Format 2 leaves extents that overlap. Their shares are too high, because each counts the records of the others.
    let overlap = extents
        .windows(2)
        .any(|pair| pair[1].keys.start() <= pair[0].keys.end());
    let is_vague = |extent: &Extent| overlap || extent.rows.is_none();
    let mut chosen: Vec<bool> = extents
        .iter()
        .map(|extent| tolerance == Tolerance::None && is_vague(extent))
        .collect();
    for index in order {
        if tolerance == Tolerance::None || obsolete > allowed || shares[index] < CHEAP_SHARE {
            chosen[index] = true;
            obsolete -= obsolete_in(index);
        }
    }

    let mut rewrites: Vec<Rewrite> = Vec::new();
    for (index, extent) in extents
        .into_iter()
        .enumerate()
        .filter(|(index, _)| chosen[*index])
    {
        let keeps_some = may_keep_some(retained, &extent.keys);
        match rewrites.last_mut() {
            Some(last)
                if chosen[index - 1]
                    && last.keeps_some
                    && keeps_some
                    && last.bytes + extent.bytes <= REWRITE_BYTES_MAX =>
            {
                last.keys = last.keys.start().clone()..=last.keys.end().max(extent.keys.end()).clone();
                last.bytes += extent.bytes;
            }
            _ => rewrites.push(Rewrite {
                keys: extent.keys,
                keeps_some,
                bytes: extent.bytes,
            }),
        }
    }
    rewrites.reverse();
    rewrites
}

fn positions(keys: &RangeInclusive<Bytes>) -> Option<(RevisionKey, RevisionKey)> {
    Some((
        RevisionKey::decode(keys.start())?,
        RevisionKey::decode(keys.end())?,
    ))
}

#[seeded_bug(MvccBug::RecentRecordsPurged, last >= retained.from => false)]
fn may_keep_some(retained: &Retained, keys: &RangeInclusive<Bytes>) -> bool {
    positions(keys)
        .is_none_or(|(first, last)| last >= retained.from || retained.older.measure(first, last).0 > 0)
}

/// Estimates the factor by which the engine compresses, from the extents whose number of rows is known. After a start, most
/// lack that number, and would seem to be full as long as their retained bytes exceed their size on disk.
fn compression(retained: &Retained, extents: &[Extent]) -> f64 {
    let sizes = extents.iter().filter_map(|extent| {
        let (first, last) = positions(&extent.keys).filter(|(first, _)| *first < retained.from)?;
        let (rows, bytes) = retained.older.measure(first, last);
        let all = extent.rows.filter(|_| rows > 0)?;
        Some((bytes as f64 / rows as f64 * all as f64, extent.bytes as f64))
    });
    let (plain, stored) = sizes.fold((0.0, 0.0), |sum, size| (sum.0 + size.0, sum.1 + size.1));
    (plain / f64::max(stored, 1.0)).max(1.0)
}

/// Estimates the retained share of an extent. The share of rows overstates it if the obsolete ones are larger, and the
/// share of bytes if the extent is compressed.
fn retained_share(retained: &Retained, extent: &Extent, compression: f64) -> f64 {
    let Some((first, last)) = positions(&extent.keys).filter(|(first, _)| *first < retained.from) else {
        return 1.0;
    };
    let (rows, bytes) = retained.older.measure(first, last);
    // Each later revision has at least one record.
    let recent = last
        .main
        .0
        .saturating_sub(retained.from.main.0)
        .saturating_add(1)
        .max(0);
    let by_bytes = bytes as f64 / extent.bytes.max(1) as f64;
    match extent.rows {
        Some(all) if rows + recent as u64 >= all => 1.0,
        Some(all) => by_bytes.min(rows as f64 / all as f64) + recent as f64 / all as f64,
        None => (by_bytes / compression + recent as f64 / (last.main.0.abs_diff(first.main.0) as f64 + 1.0))
            .min(1.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compaction::revision_set::RevisionSetBuilder;
    use model::Revision;

    fn at(main: i64) -> RevisionKey {
        RevisionKey {
            main: Revision(main),
            sub: 0,
        }
    }

    fn keys(first: i64, last: i64) -> RangeInclusive<Bytes> {
        at(first).encode().to_vec().into()..=at(last).encode().to_vec().into()
    }

    /// Plans for extents of 100 records, of which the given numbers are retained.
    fn planned(kept: &[i64], tolerance: Tolerance) -> Vec<(RangeInclusive<Bytes>, bool)> {
        let mut older = RevisionSetBuilder::default();
        let mut extents = Vec::new();
        for (first, kept) in (0..).step_by(100).zip(kept) {
            (first..first + kept).for_each(|main| older.insert(at(main), 100).unwrap());
            extents.push(Extent {
                keys: keys(first, first + 99),
                rows: Some(100),
                bytes: 10_000,
            });
        }
        let retained = Retained {
            from: at(10_000),
            older: older.build(),
        };
        let rewrites = rewrites(&retained, extents, tolerance).into_iter().rev();
        rewrites
            .map(|rewrite| (rewrite.keys, rewrite.keeps_some))
            .collect()
    }

    /// Catches a store of compressible values that frees no space after a start.
    #[test]
    fn compressed_extents_without_a_number_of_rows_are_rewritten() {
        let (mut older, mut extents) = (RevisionSetBuilder::default(), Vec::new());
        for (first, kept, rows) in [
            (0, 25, None),
            (100, 100, None),
            (200, 25, None),
            (300, 90, Some(100)),
        ] {
            (first..first + kept).for_each(|main| older.insert(at(main), 100).unwrap());
            extents.push(Extent {
                keys: keys(first, first + 99),
                rows,
                bytes: 2_000,
            });
        }
        let retained = Retained {
            from: at(10_000),
            older: older.build(),
        };
        let planned = rewrites(&retained, extents, Tolerance::HalfOfRetained);
        assert_eq!(
            Vec::from_iter(planned.into_iter().map(|it| it.keys)),
            [keys(0, 99)]
        );
    }

    #[test]
    fn the_emptiest_extents_are_rewritten_until_little_is_obsolete() {
        let kept = [100, 0, 20, 30, 60, 100, 5];
        assert_eq!(
            planned(&kept, Tolerance::HalfOfRetained),
            [
                (keys(100, 199), false),
                (keys(200, 299), true),
                (keys(600, 699), true)
            ]
        );
        assert_eq!(
            planned(&kept, Tolerance::None),
            [
                (keys(100, 199), false),
                (keys(200, 499), true),
                (keys(600, 699), true)
            ]
        );
        assert!(planned(&[70, 80, 100], Tolerance::HalfOfRetained).is_empty());
    }
}

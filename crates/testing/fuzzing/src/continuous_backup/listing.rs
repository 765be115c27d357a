//! The names in a destination: segments, base snapshots and marks, and all decisions that follow from names alone.

use crate::wire::Input;
use backup::{Catalog, Extent, Object, SegmentName, SnapshotEvidence, SnapshotName, Target, Timeline, Usage};
use std::time::Duration;

/// The cluster of the first timelines.
pub(crate) const CLUSTER: u64 = 1;
/// Names in one input. Some decisions compare all pairs of timelines.
const NAMES_MAX: usize = 200;

/// Reads a listing. After an even first byte, the others are its lines. After an odd one, they select numbers.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((format, bytes)) = data.split_first() else {
        return false;
    };
    let paths: Vec<String> = match format % 2 {
        0 => String::from_utf8_lossy(bytes)
            .lines()
            .take(NAMES_MAX)
            .map(str::to_owned)
            .collect(),
        _ => {
            let mut input = Input(bytes);
            std::iter::from_fn(|| path(&mut input)).take(NAMES_MAX).collect()
        }
    };
    for path in &paths {
        if let Some(object) = Object::parse(path) {
            assert_eq!(object.path(), *path, "an object has one name");
        }
    }
    let catalog = Catalog::new(paths.iter().map(|path| (&path[..], 1)));
    decide(&catalog, &Usage::new(paths.iter().map(String::as_str)));
    !catalog.timelines.is_empty()
}

/// Reads a number. It is small, so that names fit each other, or near the end of its range.
pub(crate) fn number(input: &mut Input<'_>) -> Option<u64> {
    input.byte().map(|byte| match byte {
        0..0xf0 => u64::from(byte % 32),
        _ => u64::MAX - u64::from(!byte % 4),
    })
}

fn timeline(input: &mut Input<'_>) -> Option<Timeline> {
    let started_ms = number(input)?;
    Some(Timeline {
        started_ms,
        cluster: CLUSTER + u64::from(started_ms % 8 == 7),
        member: 2,
    })
}

/// Reads a valid path: a byte for its kind, one for its timeline, and three for the numbers in it.
pub(crate) fn path(input: &mut Input<'_>) -> Option<String> {
    let (kind, own) = (input.byte()?, timeline(input)?);
    let other = timeline(&mut Input(input.0))?;
    let (index, last, time_ms) = (number(input)?, number(input)?, number(input)?);
    let revision = (last & i64::MAX as u64) as i64;
    let snapshot = SnapshotName {
        index,
        revision,
        time_ms,
        member: 2,
    };
    let link = super::uploader::checksum(last);
    let segment = SegmentName {
        first: index.min(last),
        last,
        revision,
        time_ms,
        link,
        member: 2,
    };
    let name = match kind % 12 {
        0 => format!("snapshot/{snapshot}"),
        1 => format!("log/{segment}"),
        2 => format!("claim/{index:016x}"),
        3 => format!("chosen/{time_ms}"),
        4 => format!("continues/{last:016x}-{other}"),
        5 => format!("fork/{other}"),
        6 => format!("founding/{index:032x}"),
        7 => format!("members/{index:016x}-{:08x}-00000000", last as u32),
        8 => format!("outlives/{time_ms}"),
        9 => format!("request/{snapshot}"),
        10 => format!("untimed/{index:016x}-{last:016x}-{}-{time_ms}", time_ms / 2),
        _ => format!("log/{segment}#1"),
    };
    Some(format!("{own}/{name}"))
}

fn decide(catalog: &Catalog, usage: &Usage) {
    let second = Duration::from_secs(1);
    let targets = [
        Target::Latest,
        Target::Time(16),
        Target::Time(u64::MAX),
        Target::Revision(16),
        Target::Revision(i64::MAX),
    ];
    for target in targets {
        for objects in catalog.timelines.values() {
            let Some(base) = objects.base(target) else {
                continue;
            };
            let mut reached = base.index;
            for segment in objects.chain(reached).0 {
                assert!(segment.first <= reached.saturating_add(1), "a plan has no gap");
                reached = segment.last;
            }
        }
        let request = backup::restore::Request::new(target);
        let Ok(timeline) = backup::restore::select(catalog, usage, &request) else {
            continue;
        };
        for range in catalog.timelines[&timeline].restorable_ranges() {
            let _ = backup::restore::shortfall(catalog, usage, timeline, &request, range.end())
                .map(|it| it.to_string());
        }
    }
    if let Some(expiry) = backup::expired_objects(catalog, u64::MAX, Duration::ZERO, second, |_, _| {
        SnapshotEvidence::default()
    }) {
        assert!(!expiry.objects.contains(&expiry.base), "the base stays");
    }
    let mut extents = Vec::new();
    for (timeline, objects) in &catalog.timelines {
        let _ = (objects.closed_gaps(), objects.restorable_to_end());
        let replaced = objects.replaced_segments();
        for name in &replaced {
            let mut kept = objects.segments.iter().filter(|other| !replaced.contains(other));
            assert!(
                kept.any(|wide| wide.first <= name.first && name.last <= wide.last),
                "a replacement stays"
            );
        }
        let _ = objects
            .listed_end()
            .map(|end| usage.untimed_at(*timeline, end.index, end.time_ms));
        extents.extend(Extent::new(*timeline, objects));
    }
    for older in &extents {
        for newer in &extents {
            let _ = usage.conflict(older, newer);
        }
    }
}

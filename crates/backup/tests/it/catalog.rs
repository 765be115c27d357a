//! Selection of objects for a restore.

use backup::{Catalog, Object, SegmentName, SnapshotName, Target, Timeline};
use proptest::prelude::*;

const TIMELINE: Timeline = Timeline {
    cluster: 1,
    started_ms: 0,
    member: 9,
};

/// One entry, one revision and one second for each index.
fn snapshot(index: u64) -> Object {
    let name = SnapshotName {
        index,
        revision: index as i64,
        time_ms: index * 1000,
        member: 9,
    };
    Object::Snapshot(TIMELINE, name)
}

fn segment(first: u64, last: u64) -> Object {
    let name = SegmentName {
        first,
        last,
        revision: last as i64,
        time_ms: last * 1000,
        link: 0,
        member: 9,
    };
    Object::Segment(TIMELINE, name)
}

fn catalog(objects: &[Object]) -> Catalog {
    let paths: Vec<String> = objects.iter().map(Object::path).collect();
    Catalog::new(paths.iter().map(|path| (&path[..], 1)))
}

/// Returns the index of the base snapshot, and the ranges of the segments that continue it.
fn plan(objects: &[Object], target: Target) -> Option<(u64, Vec<(u64, u64)>)> {
    let objects = catalog(objects).timelines.remove(&TIMELINE)?;
    let base = objects.base(target)?.index;
    let segments = objects
        .chain(base)
        .0
        .into_iter()
        .map(|segment| (segment.first, segment.last));
    Some((base, segments.collect()))
}

#[test]
fn the_newest_snapshot_and_the_log_after_it_are_restored() {
    let objects = [
        snapshot(10),
        snapshot(50),
        segment(1, 20),
        segment(21, 55),
        // Another member took over, and uploaded some entries again.
        segment(50, 60),
        segment(61, 70),
    ];
    let newest = Some((50, vec![(50, 60), (61, 70)]));
    assert_eq!(plan(&objects, Target::Latest), newest);
    assert_eq!(plan(&objects, Target::Revision(50)), newest);
    let older = Some((10, vec![(1, 20), (21, 55), (50, 60), (61, 70)]));
    assert_eq!(plan(&objects, Target::Time(30_000)), older);
    assert_eq!(plan(&objects, Target::Revision(49)), older);
    assert_eq!(plan(&objects, Target::Time(9_999)), None);
    assert_eq!(plan(&[segment(1, 5)], Target::Latest), None);
}

/// Fault: a restore silently skips entries that were never uploaded.
#[test]
fn a_chain_ends_at_a_gap_in_the_log() {
    let objects = [snapshot(10), segment(11, 20), segment(31, 40), snapshot(35)];
    assert_eq!(plan(&objects, Target::Revision(25)), Some((10, vec![(11, 20)])));
    assert_eq!(plan(&objects, Target::Latest), Some((35, vec![(31, 40)])));
}

fn objects() -> impl Strategy<Value = Vec<Object>> {
    let snapshots = prop::collection::btree_set(1u64..200, 0..6);
    let segments = prop::collection::btree_set((1u64..200, 0u64..40), 0..40);
    (snapshots, segments).prop_map(|(snapshots, segments)| {
        let segments = segments
            .into_iter()
            .map(|(first, len)| segment(first, first + len));
        snapshots.into_iter().map(snapshot).chain(segments).collect()
    })
}

proptest! {
    /// Fault: a restore skips entries, or stops before the end of the log.
    #[test]
    fn a_plan_has_no_gaps_and_reaches_as_far_as_possible(objects in objects()) {
        // Not a skip: the property is about the cases that have a plan.
        let Some((mut reached, segments)) = plan(&objects, Target::Latest) else { return Ok(()) };
        for (first, last) in segments {
            prop_assert!(first <= reached + 1 && last > reached);
            reached = last;
        }
        let continues = |object: &Object| match object {
            Object::Segment(_, name) => name.first <= reached + 1 && name.last > reached,
            Object::Snapshot(..) => false,
        };
        prop_assert!(!objects.iter().any(continues));
    }
}

//! Selection of objects for a restore, and their expiry.

use archive::{Catalog, Object, PlanError, SegmentName, SnapshotName, Target, Timeline};
use proptest::prelude::*;

const TIMELINE: Timeline = timeline(1, 0);

const fn timeline(cluster: u64, started_ms: u64) -> Timeline {
    Timeline {
        cluster,
        started_ms,
        member: 9,
    }
}

/// One entry, one revision and one second for each index.
fn snapshot(index: u64) -> Object {
    snapshot_of(TIMELINE, index)
}

fn snapshot_of(timeline: Timeline, index: u64) -> Object {
    let name = SnapshotName {
        index,
        revision: index as i64,
        time_ms: timeline.started_ms + index * 1000,
        member: 9,
    };
    Object::Snapshot(timeline, name)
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

/// Index of the snapshot, ranges of the segments, and the gap.
type Summary = (u64, Vec<(u64, u64)>, Option<u64>);

fn plan(objects: &[Object], target: Target) -> Result<Summary, PlanError> {
    let plan = catalog(objects).plan(target, None)?;
    let segments = plan.segments.iter().map(|segment| (segment.first, segment.last));
    Ok((plan.snapshot.index, segments.collect(), plan.gap))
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
    assert_eq!(
        plan(&objects, Target::Latest),
        Ok((50, vec![(50, 60), (61, 70)], None))
    );
    let end = (10, vec![(1, 20), (21, 55)], None);
    assert_eq!(plan(&objects, Target::Time(30_000)), Ok(end.clone()));
    assert_eq!(plan(&objects, Target::Revision(49)), Ok(end));
    assert_eq!(
        plan(&objects, Target::Revision(50)),
        Ok((50, vec![(50, 60)], None))
    );
    assert_eq!(plan(&objects, Target::Time(9_999)), Err(PlanError::TooOld));
    assert_eq!(plan(&objects, Target::Revision(71)), Err(PlanError::TooNew(70)));
    assert_eq!(plan(&[segment(1, 5)], Target::Latest), Err(PlanError::Empty));
}

/// Fault: a restore silently skips entries that were never uploaded.
#[test]
fn a_gap_in_the_log_is_reported() {
    let objects = [snapshot(10), segment(11, 20), segment(31, 40), snapshot(35)];
    let until_gap = (10, vec![(11, 20)], Some(21));
    assert_eq!(plan(&objects, Target::Time(25_000)), Ok(until_gap.clone()));
    assert_eq!(plan(&objects, Target::Revision(25)), Ok(until_gap));
    assert_eq!(
        plan(&objects, Target::Revision(15)),
        Ok((10, vec![(11, 20)], None))
    );
    assert_eq!(plan(&objects, Target::Latest), Ok((35, vec![(31, 40)], None)));
}

#[test]
fn a_restored_cluster_continues_in_its_own_timeline() {
    let (second, other) = (timeline(2, 100_000), timeline(3, 30_000));
    let objects = [snapshot(10), segment(11, 60), snapshot_of(second, 3)];
    let newest = catalog(&objects).plan(Target::Latest, None).unwrap();
    assert_eq!(newest.timeline, second);
    let old = catalog(&objects).plan(Target::Time(60_000), None).unwrap();
    assert_eq!(old.timeline, TIMELINE);

    let mixed = [&objects[..], &[snapshot_of(other, 3)]].concat();
    let error = catalog(&mixed).plan(Target::Latest, None).unwrap_err();
    assert_eq!(error, PlanError::SeveralClusters(1, 3));
    assert!(catalog(&mixed).plan(Target::Latest, Some(TIMELINE)).is_ok());
}

#[test]
fn old_timelines_expire_as_a_whole() {
    let second = timeline(2, 100_000);
    let objects = [snapshot(10), segment(11, 60), snapshot_of(second, 3)];
    assert_eq!(catalog(&objects).expired(50_000), []);
    assert_eq!(catalog(&objects).expired(70_000), objects[..2]);
    assert_eq!(
        catalog(&objects[..2]).expired(70_000),
        [],
        "the only backup never expires"
    );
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
        let Ok((mut reached, segments, _)) = plan(&objects, Target::Latest) else { return Ok(()) };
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

    /// Fault: retention removes an object that a restore within the retention period needs.
    #[test]
    fn expiry_keeps_every_point_since_the_limit(objects in objects(), since in 1u64..200, target in 0u64..100) {
        let expired = catalog(&objects).expired(since * 1000);
        let kept: Vec<Object> = objects.iter().filter(|object| !expired.contains(object)).copied().collect();
        let targets = [Target::Latest, Target::Time((since + target) * 1000)];
        for target in targets {
            let (before, after) = (plan(&objects, target), plan(&kept, target));
            let end = |plan: &Result<Summary, PlanError>| {
                plan.as_ref().ok().map(|(index, segments, _)| (*index, segments.last().map(|last| last.1)))
            };
            prop_assert_eq!(end(&before), end(&after));
        }
    }
}

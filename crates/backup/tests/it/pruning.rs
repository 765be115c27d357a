//! Ranges and pruning, compared with a model that looks at each index.

use backup::{PruneBug, SegmentName, SnapshotName, TimelineObjects};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use std::collections::BTreeSet;

/// Returns the indexes whose state can be restored.
fn model(objects: &TimelineObjects) -> BTreeSet<u64> {
    let mut found = BTreeSet::new();
    for index in 1..200 {
        let has_entry = objects
            .segments
            .iter()
            .any(|name| (name.first..=name.last).contains(&index));
        if objects.snapshots.iter().any(|name| name.index == index)
            || (has_entry && found.contains(&(index - 1)))
        {
            found.insert(index);
        }
    }
    found
}

/// Checks listings with one index per second, and a snapshot every ten seconds.
fn holds() -> bool {
    let segments = prop::collection::btree_set((1u64..100, 0u64..15), 0..30);
    let cases = (segments, 1u64..=10);
    let mut runner = TestRunner::deterministic();
    (0..300).all(|_| {
        let (segments, count) = cases.new_tree(&mut runner).unwrap().current();
        let time_ms = |index: u64| index * 1000;
        let snapshot = |index| SnapshotName {
            index,
            revision: 1,
            time_ms: time_ms(index),
            member: 3,
        };
        let segment = |(first, len)| SegmentName {
            first,
            last: first + len,
            revision: 1,
            time_ms: time_ms(first + len),
            link: 0,
            member: 3,
        };
        let mut objects = TimelineObjects {
            snapshots: (1..=count).map(|at| snapshot(at * 10)).collect(),
            segments: segments.into_iter().map(segment).collect(),
            bytes: 0,
        };
        let before = model(&objects);
        let ranges = objects.restorable_ranges();
        let reported: BTreeSet<u64> = ranges
            .iter()
            .flat_map(|range| range.base.index..=range.last_index)
            .collect();
        let replaced = objects.replaced_segments();
        objects.segments.retain(|name| !replaced.contains(name));
        reported == before && model(&objects) == before
    })
}

#[test]
fn reported_ranges_are_exact_and_survive_pruning() {
    assert!(holds());
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, PruneBug, || !holds());

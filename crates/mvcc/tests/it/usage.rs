//! Counts of live keys and their sizes.

use crate::support::{Fixture, bytes};
use model::KeyRange;
use mvcc::{Usage, View};
use std::ops::ControlFlow;
use storage::memory::MemoryBackend;

/// Returns the usage of all keys, read one by one.
fn read(view: &View, range: &KeyRange) -> Usage {
    let mut usage = Usage::default();
    view.visit(range, 0, &mut |found| {
        usage += Usage {
            keys: 1,
            bytes: found.bytes() as i64,
        };
        Ok(ControlFlow::Continue(()))
    })
    .unwrap();
    usage
}

/// Catches changes that are counted twice, in the wrong part, or not at all: of new, replaced, deleted and compacted keys.
#[test]
fn counted_changes_lead_from_one_usage_to_the_next() {
    let mut fixture = Fixture::new();
    fixture.put("b", "old");
    fixture.store.count_usage(vec![bytes("b"), bytes("c")]);
    assert!(fixture.view().usage_changes().is_none());
    fixture.put("b1", "before");
    let ranges = [
        KeyRange::Interval(bytes("\0"), bytes("b")),
        KeyRange::Interval(bytes("b"), bytes("c")),
        KeyRange::From(bytes("c")),
    ];
    let start = fixture.view();
    let before = ranges.clone().map(|range| read(&start, &range));
    let first = start.usage_changes().unwrap();

    fixture.put("b", "a longer value");
    fixture.put("b2", "");
    let deleted = fixture.delete("b1");
    fixture.put("c", "1");
    fixture.put("a", "1");
    fixture.delete("c");
    let mut tx = fixture.writer.begin();
    tx.put(bytes("c2"), bytes("1"), 7).unwrap();
    tx.delete_range(&KeyRange::all()).unwrap();
    tx.put(bytes("c2"), bytes("2"), 0).unwrap();
    tx.put(bytes("b3"), bytes("3"), 0).unwrap();
    tx.finish();
    fixture.writer.commit().unwrap();
    fixture.compact(deleted);

    let end = fixture.view();
    let last = end.usage_changes().unwrap();
    assert!(last.is_same_count(first));
    for (part, range) in ranges.iter().enumerate() {
        let mut counted = before[part] - first.changes()[part];
        counted += last.changes()[part];
        assert_eq!(counted, read(&end, range), "part {part}");
    }

    // Another store starts another count.
    fixture
        .writer
        .restore(std::sync::Arc::new(MemoryBackend::new()))
        .unwrap();
    assert!(fixture.view().usage_changes().is_none());
    fixture.put("b", "1");
    assert!(!fixture.view().usage_changes().unwrap().is_same_count(last));
}

/// Catches a live size that drifts from what a full compaction leaves, or that outlives its backend.
#[test]
fn the_live_size_is_what_a_full_compaction_leaves() {
    let mut fixture = Fixture::new();
    fixture.put("a", "before the restart");
    fixture.put("b", "");
    fixture.put("c", "deleted");
    fixture.delete("c");
    fixture.flush();
    fixture.crash(0);
    fixture.put("a", "before the measurement");
    fixture.store.measure_live_size(&|| true).unwrap();
    assert_eq!(fixture.store.live_and_history_size(), None);
    fixture.store.measure_live_size(&|| false).unwrap();

    fixture.put("c", "again");
    fixture.delete("b");
    // The second request is written in pieces.
    for bytes_max in [usize::MAX, 1] {
        fixture.store.limit_revision_bytes(bytes_max);
        let mut tx = fixture.writer.begin();
        tx.put(bytes("d"), bytes("1"), 7).unwrap();
        tx.delete_range(&KeyRange::From(bytes("c"))).unwrap();
        tx.put(bytes("d"), bytes("a longer value"), 0).unwrap();
        tx.finish();
        fixture.writer.commit().unwrap();
        fixture.writer.take_large_revision();
    }
    fixture.store.limit_revision_bytes(usize::MAX);
    let last = fixture.put("e", "1");
    let (live, history) = fixture.store.live_and_history_size().unwrap();
    assert_eq!(live + history, fixture.store.sizes().in_use);
    assert!(history > 0);
    fixture.compact(last);
    assert_eq!(fixture.store.sizes().in_use, live);
    assert_eq!(fixture.store.live_and_history_size(), Some((live, 0)));

    let other = std::sync::Arc::new(MemoryBackend::new());
    fixture.writer.restore(other).unwrap();
    assert_eq!(fixture.store.live_and_history_size(), None);
}

//! History of keys and prefixes, newest first, and scans that read only some values.

use crate::support::{Fixture, bytes};
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{HistoryPart, KeyChange, Kv, View};
use std::ops::ControlFlow;

const NEWEST: RevisionKey = RevisionKey {
    main: Revision(i64::MAX),
    sub: 0,
};

/// Returns `revision:key=value`, and the replaced value if there is one.
fn text(change: &KeyChange) -> String {
    let kv = Kv::decode(change.kv.clone()).unwrap();
    let utf8 = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let now = match change.kind {
        EventKind::Put => utf8(&kv.value),
        EventKind::Delete => "deleted".into(),
    };
    let before = match change.prev_kv.is_empty() {
        true => String::new(),
        false => format!(
            " was {}",
            utf8(&Kv::decode(change.prev_kv.clone()).unwrap().value)
        ),
    };
    format!("{}:{}={now}{before}", kv.modified, utf8(&kv.key))
}

/// Collects all parts of a history.
fn collect(read: impl Fn(RevisionKey) -> HistoryPart) -> Vec<String> {
    let (mut before, mut found) = (NEWEST, Vec::new());
    loop {
        let part = read(before);
        found.extend(part.changes.iter().map(text));
        match part.next {
            Some(next) => before = next,
            None => return found,
        }
    }
}

fn key_history(view: &View, key: &str, max: usize) -> Vec<String> {
    collect(|before| view.key_history(key.as_bytes(), before, max, 1 << 20).unwrap())
}

fn prefix_history(view: &View, prefix: &str, rows: usize) -> Vec<String> {
    let wanted = |key: &[u8]| key.starts_with(prefix.as_bytes());
    let read = |range| {
        collect(|before| {
            view.history_before(&range, before, rows, 1 << 20, &wanted)
                .unwrap()
        })
    };
    let found = read(KeyRange::prefix(bytes(prefix)));
    assert_eq!(found, read(KeyRange::all()));
    found
}

/// Fault: a page of a history repeats or skips a change, or a deletion hides the versions before it.
#[test]
fn histories_are_complete_whatever_the_page_size() {
    let mut fixture = Fixture::new();
    fixture.put("a", "one");
    fixture.put("ab", "other");
    fixture.put("a", "two");
    fixture.delete("a");
    fixture.put("a", "three");
    fixture.put("a\0", "other");
    let view = fixture.view();
    for size in 1..7 {
        assert_eq!(
            key_history(&view, "a", size),
            ["6:a=three", "5:a=deleted was two", "4:a=two was one", "2:a=one"]
        );
        assert_eq!(
            prefix_history(&view, "ab", size),
            ["3:ab=other"],
            "{size} rows at a time"
        );
        assert_eq!(prefix_history(&view, "a", size).len(), 6);
    }
    assert!(key_history(&view, "missing", 3).is_empty());
}

/// Fault: the history depends on how much of a compaction is done, or reads a removed version.
#[test]
fn compacted_changes_are_left_out_before_and_after_their_removal() {
    let mut fixture = Fixture::new();
    for value in ["one", "two", "three", "four"] {
        fixture.put("a", value);
    }
    fixture.put("old", "kept");
    fixture.put("gone", "x");
    fixture.delete("gone");
    fixture.writer.compact(Revision(4)).unwrap();
    fixture.writer.commit().unwrap();
    for _ in 0..2 {
        let view = fixture.view();
        assert_eq!(key_history(&view, "a", 1), ["5:a=four was three", "4:a=three"]);
        assert_eq!(prefix_history(&view, "a", 10), ["5:a=four was three"]);
        assert_eq!(
            key_history(&view, "gone", 9),
            ["8:gone=deleted was x", "7:gone=x"]
        );
        fixture.remove_obsolete();
    }
    fixture.compact(Revision(8));
    let view = fixture.view();
    assert_eq!(key_history(&view, "old", 9), ["6:old=kept"]);
    assert!(key_history(&view, "gone", 9).is_empty());
    assert!(prefix_history(&view, "", 9).is_empty());
}

#[test]
fn changed_keys_are_found_unless_there_are_too_many() {
    let mut fixture = Fixture::new();
    for key in ["b", "a", "b", "c"] {
        fixture.put(key, "x");
    }
    let view = fixture.view();
    let changed = |after, until, rows| {
        let wanted = |key: &[u8]| key != b"a";
        view.changed_keys(Revision(after), Revision(until), rows, &wanted)
            .unwrap()
    };
    assert_eq!(changed(1, 5, 4), Some(vec![bytes("b"), bytes("c")]));
    assert_eq!(changed(3, 4, 4), Some(vec![bytes("b")]));
    assert_eq!(changed(5, 5, 4), Some(Vec::new()));
    assert_eq!(changed(1, 5, 3), None);
}

/// Fault: the size of a large value is that of its row without the value.
#[test]
fn scans_know_the_size_of_values_that_they_do_not_read() {
    let mut fixture = Fixture::new();
    fixture.put("a", "1");
    fixture.put("b", &"2".repeat(300));
    let view = fixture.view();
    let mut found = Vec::new();
    view.visit(&KeyRange::all(), 0, &mut |version| {
        let bytes = version.bytes();
        let full = version.full()?;
        assert_eq!(full.encoded().len(), bytes);
        found.push((full.value()?.len(), full.without_value()?.len() < bytes));
        Ok(ControlFlow::Continue(()))
    })
    .unwrap();
    assert_eq!(found, [(1, true), (300, true)]);
    let at = |revision| view.version_at(b"b", revision).unwrap();
    assert!(at(2).is_none() && at(3).is_some_and(|kv| kv.len() > 300));
}

/// Catches reading the whole history to find the newest changes.
#[test]
fn the_newest_changes_are_visited_up_to_a_limit() {
    let mut fixture = Fixture::new();
    for key in ["a", "b", "c"] {
        fixture.put(key, "1");
    }
    fixture.delete("a");
    let visited = |rows_max, bytes_max| {
        let mut keys = Vec::new();
        let mut visit = |key: &[u8], _| keys.push(String::from_utf8(key.to_vec()).unwrap());
        fixture
            .view()
            .visit_newest_changes(rows_max, bytes_max, &mut visit)
            .unwrap();
        keys.concat()
    };
    assert_eq!(visited(10, 10_000), "acba");
    assert_eq!(visited(2, 10_000), "ac");
    assert_eq!(visited(10, 1), "a");
}

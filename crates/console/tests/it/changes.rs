//! History and differences.

use crate::support::{Fixture, bytes, range, text};
use bytes::Bytes;
use console::pb::Change;
use console::{ChangeForm, Diff, History};
use model::pb::mvccpb::event::EventType;
use model::{KeyRange, Revision, RevisionKey};
use mvcc::{Kv, View};

/// Returns `key: old -> new`.
fn describe(change: &Change) -> String {
    let event = change.event.as_ref().unwrap();
    let value = |kv: &Bytes| match kv.is_empty() {
        true => "nothing".to_owned(),
        false => text(&Kv::decode(kv.clone()).unwrap().value),
    };
    let key = text(&Kv::decode(event.kv.clone()).unwrap().key);
    let new = match event.r#type() {
        EventType::Put => value(&event.kv),
        EventType::Delete => "deleted".into(),
    };
    format!("{key}: {} -> {new}", value(&event.prev_kv))
}

fn history(view: &View, history: &History, keys: &[KeyRange], changes_max: usize) -> Vec<String> {
    let mut before = RevisionKey {
        main: Revision(i64::MAX),
        sub: 0,
    };
    let mut found = Vec::new();
    loop {
        let slice = history.slice(view, keys, before, changes_max).unwrap();
        assert!(slice.changes.len() <= changes_max);
        found.extend(slice.changes.iter().map(describe));
        match slice.next {
            Some(next) => before = next,
            None => return found,
        }
    }
}

fn diff(view: &View, from: i64, to: i64, keys: &[KeyRange], changes_max: usize) -> Vec<String> {
    let mut diff = Diff::new(from, to, ChangeForm::default());
    let (mut start, mut found) = (Bytes::new(), Vec::new());
    loop {
        let slice = diff.slice(view, keys, &start, changes_max).unwrap();
        found.extend(slice.changes.iter().map(describe));
        match slice.next {
            Some(next) => start = next,
            None => return found,
        }
    }
}

#[test]
fn histories_contain_allowed_keys_newest_first() {
    let mut fixture = Fixture::new();
    fixture.put([("a/1", "one"), ("a/2", "two"), ("b", "x")]);
    fixture.put([("a/1", "eins")]);
    fixture.delete("a/2");
    fixture.put([("b", "y")]);
    let view = fixture.view();
    let query = |key: Option<&str>, min| History {
        key: key.map(bytes),
        min_revision: Revision(min),
        form: ChangeForm::default(),
    };
    let expected = [
        "a/2: two -> deleted",
        "a/1: one -> eins",
        "a/2: nothing -> two",
        "a/1: nothing -> one",
    ];
    for changes_max in 1..5 {
        let list = |query: &History, keys: &[KeyRange]| history(&view, query, keys, changes_max);
        assert_eq!(list(&query(None, 0), &[range("a", "b")]), expected);
        assert_eq!(list(&query(None, 3), &[range("a", "b")]), expected[..2]);
        assert_eq!(
            list(&query(Some("b"), 0), &[range("b", "")]),
            ["b: x -> y", "b: nothing -> x"]
        );
        assert_eq!(list(&query(Some("b"), 3), &[range("b", "")]), ["b: x -> y"]);
        assert!(list(&query(Some("b"), 0), &[range("a", "b")]).is_empty());
    }
}

#[test]
fn differences_are_those_of_the_contents() {
    let mut fixture = Fixture::new();
    let from = fixture.put([("a", "1"), ("b", "1"), ("c", "1"), ("d", "1")]);
    fixture.put([("a", "2"), ("b", "2"), ("e", "2")]);
    fixture.put([("a", "1")]);
    let to = fixture.delete("c");
    fixture.put([("d", "later")]);
    let view = fixture.view();
    let all = [KeyRange::all()];
    for changes_max in 1..4 {
        assert_eq!(
            diff(&view, from, to, &all, changes_max),
            ["b: 1 -> 2", "c: 1 -> deleted", "e: nothing -> 2"]
        );
        assert_eq!(
            diff(&view, to, from, &all, changes_max),
            ["b: 2 -> 1", "c: nothing -> 1", "e: 2 -> deleted"]
        );
        assert_eq!(
            diff(&view, from, to, &[range("b", "c")], changes_max),
            ["b: 1 -> 2"]
        );
    }
    fixture.compact(to);
    let result = Diff::new(from, to, ChangeForm::default()).slice(&fixture.view(), &all, &Bytes::new(), 1);
    assert!(matches!(
        result,
        Err(mvcc::Error::Rejected(model::Rejection::Compacted))
    ));
}

/// Fault: with many changes, the keys are compared in another way, which misses some.
#[test]
fn many_changes_have_the_same_differences() {
    let mut fixture = Fixture::new();
    let keys: Vec<String> = (0..5001).map(|number| format!("{number:04}")).collect();
    let from = fixture.put(keys.iter().map(|key| (&**key, "old")));
    for _ in 0..10 {
        fixture.put(keys.iter().map(|key| (&**key, "other")));
    }
    fixture.put(keys.iter().map(|key| (&**key, "old")));
    fixture.put([("0003", "new"), ("4999", "new"), ("x", "new")]);
    let to = fixture.delete("2500");
    let expected = [
        "0003: old -> new",
        "2500: old -> deleted",
        "4999: old -> new",
        "x: nothing -> new",
    ];
    assert_eq!(diff(&fixture.view(), from, to, &[KeyRange::all()], 100), expected);
}

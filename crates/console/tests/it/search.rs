//! Search.

use crate::support::{Fixture, bytes, range, text};
use bytes::Bytes;
use console::pb::SearchMatch;
use console::pb::search_request::Target;
use console::{Matcher, Search};
use model::KeyRange;
use mvcc::{Kv, View};

fn search(query: &str, target: Target) -> Search {
    Search {
        matcher: Matcher::new(query, false, false).unwrap(),
        target,
        revision: 0,
        with_values: false,
    }
}

fn run(search: &Search, view: &View, keys: &[KeyRange], matches_max: usize) -> Vec<SearchMatch> {
    let (mut start, mut found) = (Bytes::new(), Vec::new());
    loop {
        let slice = search.slice(view, keys, &start, matches_max).unwrap();
        found.extend(slice.matches);
        match slice.next {
            Some(next) => start = next,
            None => return found,
        }
    }
}

fn keys(matches: &[SearchMatch]) -> Vec<String> {
    let key = |found: &SearchMatch| text(&Kv::decode(found.kv.clone()).unwrap().key);
    matches.iter().map(key).collect()
}

#[test]
fn texts_are_found_in_keys_and_values_of_the_given_ranges_only() {
    let mut fixture = Fixture::new();
    let long = format!("{}Apple{}", "x".repeat(300), "y".repeat(300));
    fixture.put([
        ("a/apple", "1"),
        ("a/b", "an APPLE a day"),
        ("a/c", "pear"),
        ("b/long", &long),
        ("c/apple", "apple"),
    ]);
    let view = fixture.view();
    let all = [KeyRange::all()];
    for matches_max in 1..4 {
        let found =
            |target, ranges: &[KeyRange]| keys(&run(&search("apple", target), &view, ranges, matches_max));
        assert_eq!(
            found(Target::KeysAndValues, &all),
            ["a/apple", "a/b", "b/long", "c/apple"]
        );
        assert_eq!(found(Target::Keys, &all), ["a/apple", "c/apple"]);
        assert_eq!(found(Target::Values, &all), ["a/b", "b/long", "c/apple"]);
        let allowed = [range("a/apple", ""), range("b", "\0")];
        assert_eq!(
            found(Target::KeysAndValues, &allowed),
            ["a/apple", "b/long", "c/apple"]
        );
    }
    let matches = run(&search("apple", Target::KeysAndValues), &view, &all, 9);
    let in_value = matches[2].in_value.as_ref().unwrap();
    assert_eq!((&*in_value.found, in_value.offset), ("Apple", 300));
    assert_eq!((matches[2].value_bytes, matches[2].in_key.is_none()), (605, true));
    assert!(matches[2].kv.len() < 100, "the value was not requested");
}

#[test]
fn old_revisions_and_whole_values_can_be_searched() {
    let mut fixture = Fixture::new();
    let old = fixture.put([("a", "apple"), ("b", "apple")]);
    fixture.put([("a", "pear")]);
    fixture.delete("b");
    let view = fixture.view();
    let mut search = search("apple", Target::Values);
    search.with_values = true;
    assert!(run(&search, &view, &[KeyRange::all()], 9).is_empty());
    search.revision = old;
    let found = run(&search, &view, &[KeyRange::all()], 9);
    let values = found
        .iter()
        .map(|found| Kv::decode(found.kv.clone()).unwrap().value);
    assert_eq!(values.collect::<Vec<_>>(), [bytes("apple"), bytes("apple")]);
    fixture.compact(old + 1);
    let result = search.slice(&fixture.view(), &[KeyRange::all()], &Bytes::new(), 9);
    assert!(matches!(
        result,
        Err(mvcc::Error::Rejected(model::Rejection::Compacted))
    ));
}

/// Fault: one call reads a million keys, and delays all other queries.
#[test]
fn a_slice_ends_after_a_bounded_number_of_keys() {
    let mut fixture = Fixture::new();
    let keys: Vec<String> = (0..12_000).map(|number| format!("{number:05}")).collect();
    fixture.put(keys.iter().map(|key| (&**key, "x")));
    let search = search("11999", Target::Keys);
    let slice = search
        .slice(&fixture.view(), &[KeyRange::all()], &Bytes::new(), 9)
        .unwrap();
    assert_eq!(
        (slice.searched, slice.next, slice.matches.len()),
        (5000, Some(bytes("05000")), 0)
    );
    assert_eq!(run(&search, &fixture.view(), &[KeyRange::all()], 9).len(), 1);
}

/// Fault: a text that kubectl shows is not found, because the API server has escaped it or a line has another form.
#[test]
fn json_matches_as_it_is_shown() {
    let found = |value: &str, query: &str| {
        let excerpt = Matcher::new(query, false, false)
            .unwrap()
            .in_value(value.as_bytes())?;
        Some(format!("{}«{}»{}", excerpt.before, excerpt.found, excerpt.after))
    };
    let spec = r#"{"rules":[[],{"expr":"up \u003e 0","for":30}],"a\u0026b":"say \"hi\"\nC:\\dir \/ \u00e4\ud83d\ude00","half":"\ud83d x"}"#;
    let resource = format!(r#"{{"apiVersion":"a/v1","kind":"B","spec":{spec}}}"#);
    for (query, expected) in [
        ("up > 0", "spec.rules[1].expr: «up > 0»"),
        ("expr: up >", "spec.rules[1].«expr: up >» 0"),
        (r#""expr": "up > 0""#, r#"«"expr": "up > 0"»"#),
        ("for: 30", "spec.rules[1].«for: 30»"),
        (r#""for": 30"#, r#"«"for": 30»"#),
        ("\"hi\"\nC:\\dir / Ä😀", "spec.a&b: say «\"hi\"\nC:\\dir / ä😀»"),
        ("a&b", "spec.«a&b»: say \"hi\"\nC:\\dir / ä😀"),
        (" x", r"spec.half: \ud83d« x»"),
    ] {
        assert_eq!(found(&resource, query).as_deref(), Some(expected));
        for variant in [format!("\u{feff}{resource}"), format!("\r\n{resource}\r\n")] {
            assert_eq!(found(&variant, query).as_deref(), Some(expected));
        }
    }
    assert!(
        found(&resource, r"up \u003e").is_some(),
        "the stored form still matches"
    );
    assert_eq!(found(&resource, "up < 0"), None);
    assert_eq!(found(r#"["a\u0026b"]"#, "a&b").unwrap(), "[0]: «a&b»");
    assert_eq!(found(r#"{"a":"b"}"#, "b").unwrap(), r#"{"a":"«b»"}"#);
    assert_eq!(found(r#"["a\u0026b""#, "a&b"), None, "this is not JSON");
}

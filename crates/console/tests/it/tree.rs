//! Trees.

use crate::support::{Fixture, bytes, range, text};
use bytes::Bytes;
use console::{Tree, with_prefix};
use model::KeyRange;
use mvcc::View;

fn nodes(view: &View, prefix: &str, keys: &[KeyRange], nodes_max: usize) -> Vec<String> {
    let tree = Tree {
        prefix: bytes(prefix),
        separator: bytes("/"),
        with_bytes: true,
    };
    let (mut start, mut found) = (Bytes::new(), Vec::new());
    loop {
        let slice = tree.slice(view, keys, &start, nodes_max).unwrap();
        assert!(slice.nodes.len() <= nodes_max);
        let node = |node: &console::pb::TreeNode| {
            assert_eq!(node.is_prefix, node.mod_revision == 0);
            assert!(node.bytes > 0);
            format!("{} {}", text(&node.name), node.keys)
        };
        found.extend(slice.nodes.iter().map(node));
        match slice.next {
            Some(next) => start = next,
            None => return found,
        }
    }
}

#[test]
fn keys_are_grouped_by_the_next_separator() {
    let mut fixture = Fixture::new();
    let keys = ["a", "a/", "a/b", "a/b/c", "a0", "b//c", "c/d/e/f"];
    fixture.put(keys.map(|key| (key, "x")));
    let view = fixture.view();
    for nodes_max in 1..5 {
        let list = |prefix| nodes(&view, prefix, &[with_prefix(&bytes(prefix))], nodes_max);
        assert_eq!(list(""), ["a 1", "a/ 3", "a0 1", "b/ 1", "c/ 1"]);
        assert_eq!(list("a/"), ["a/ 1", "a/b 1", "a/b/ 1"]);
        assert_eq!(list("b/"), ["b// 1"]);
        assert_eq!(list("a"), ["a 1", "a/ 3", "a0 1"]);
        assert!(list("x").is_empty());
    }
}

/// Fault: keys that the caller may not read are counted, or a large node is counted twice.
#[test]
fn large_nodes_are_counted_within_the_allowed_ranges() {
    let mut fixture = Fixture::new();
    for group in ["a", "b", "c"] {
        let keys: Vec<String> = (0..1000).map(|number| format!("{group}/{number:04}")).collect();
        fixture.put(keys.iter().map(|key| (&**key, "0123456789")));
    }
    fixture.put([("d", "x")]);
    let view = fixture.view();
    let all = [KeyRange::all()];
    assert_eq!(
        nodes(&view, "", &all, 2),
        ["a/ 1000", "b/ 1000", "c/ 1000", "d 1"]
    );
    let allowed = [
        range("a/0990", "b/0500"),
        range("b/0600", "b/0700"),
        range("c/0001", ""),
    ];
    assert_eq!(nodes(&view, "", &allowed, 9), ["a/ 10", "b/ 600", "c/ 1"]);
    let tree = Tree {
        prefix: Bytes::new(),
        separator: bytes("/"),
        with_bytes: true,
    };
    let slice = tree.slice(&view, &all, &Bytes::new(), 9).unwrap();
    let node = &slice.nodes[1];
    // A key of 6 bytes, a value of 10, and 10 for the other fields.
    assert!(
        !node.estimated && (25_000..32_000).contains(&node.bytes),
        "{node:?}"
    );
}

/// Fault: a few large values stand for all keys of a node, and its size is many times too large.
#[test]
fn sizes_are_exact_or_close_wherever_the_large_values_are() {
    let large = "x".repeat(300_000);
    let mut fixture = Fixture::new();
    for (group, count, every) in [
        ("few", 3000, 1000),
        ("many", 24_000, 24_000),
        ("mixed", 24_000, 0),
    ] {
        let keys: Vec<String> = (0..count).map(|number| format!("{group}/{number:05}")).collect();
        let value = |number: usize| match every {
            0 if number.is_multiple_of(21) => &large[..3000],
            1.. if number % every < 3 => &large,
            _ => "small",
        };
        fixture.put(
            keys.iter()
                .enumerate()
                .map(|(number, key)| (&**key, value(number))),
        );
    }
    let (view, all) = (fixture.view(), [KeyRange::all()]);
    let tree = Tree {
        prefix: Bytes::new(),
        separator: bytes("/"),
        with_bytes: true,
    };
    let nodes = tree.slice(&view, &all, &Bytes::new(), 9).unwrap().nodes;
    let estimated: Vec<bool> = nodes.iter().map(|node| node.estimated).collect();
    assert_eq!(estimated, [false, true, true]);
    for (node, values) in nodes.iter().zip([9 * 300_000, 3 * 300_000, 1143 * 3000]) {
        let exact = console::measure(&view, &all, &node.name, &Bytes::new()).unwrap();
        assert!(exact.next.is_none() && (values..values + 40 * node.keys).contains(&exact.bytes));
        let tolerance = if node.estimated { exact.bytes / 10 } else { 0 };
        assert!(
            (node.bytes - exact.bytes).abs() <= tolerance,
            "{node:?} {exact:?}"
        );
    }
}

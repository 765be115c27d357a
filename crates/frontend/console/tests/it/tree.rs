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
        node.estimated && (25_000..32_000).contains(&node.bytes),
        "{node:?}"
    );
}

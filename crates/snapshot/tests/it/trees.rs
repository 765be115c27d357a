//! Pages and trees: page size, overflow pages and height. The tests use rows of users, from whose keys only the prefix
//! is removed.

use crate::database::{Database, Rows, back_up};
use bytes::Bytes;
use mvcc::{Options, Store};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};

fn users(rows: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Database {
    let backend = MemoryBackend::new();
    let mut batch = Batch::new();
    for (key, value) in rows {
        batch.put(ColumnFamily::Auth, [b"user/", &key[..]].concat(), value);
    }
    backend.write(batch).unwrap();
    let (store, _) = Store::open(Arc::new(backend), Options::default()).unwrap();
    back_up(&store.view())
}

/// Returns `count` rows with keys and values of these lengths.
fn many(count: u32, key_len: usize, value_len: usize) -> Rows {
    let key = |number: u32| {
        let mut key = number.to_be_bytes().to_vec();
        key.resize(key_len, b'.');
        key
    };
    (0..count)
        .map(|number| (key(number), vec![number as u8; value_len]))
        .collect()
}

#[test]
fn an_empty_store_has_every_bucket() {
    let database = users([]);
    let names: Vec<&str> = database.buckets.keys().map(String::as_str).collect();
    let expected = [
        "alarm",
        "auth",
        "authRoles",
        "authUsers",
        "cluster",
        "key",
        "lease",
        "members",
        "members_removed",
        "meta",
    ];
    assert_eq!(names, expected);
    assert_eq!(database.levels["key"], 1);
    // Two meta pages, the free list, ten buckets, the root.
    assert_eq!(database.bytes.len(), 14 * 4096);
}

#[test]
fn a_page_is_filled_to_the_last_byte() {
    // A header of 16 bytes, and 16 bytes for each row besides key and value.
    for (last, pages) in [
        (4096 - 16 - 16 - 100 - 16 - 4, 14),
        (4096 - 16 - 16 - 100 - 16 - 3, 16),
    ] {
        let rows = [(vec![0; 20], vec![1; 80]), (vec![1; 4], vec![2; last])];
        let database = users(rows.clone());
        assert_eq!(database.buckets["authUsers"], rows);
        assert_eq!(database.bytes.len() / 4096, pages);
    }
}

#[test]
fn large_values_get_overflow_pages() {
    let mut rows = many(4, 10, 10);
    rows[1].1 = vec![7; 3 << 20];
    rows[2].1 = vec![8; 4096];
    let database = users(rows.clone());
    assert_eq!(database.buckets["authUsers"], rows);
    assert_eq!(database.levels["authUsers"], 2);
}

/// The fault: each row is padded to whole pages, which adds up to twice its size to the file.
#[test]
fn large_rows_share_their_pages() {
    for value_len in [2100, 4200, 10_000, 17_000] {
        let rows = many(120, 16, value_len);
        let database = users(rows.clone());
        assert_eq!(database.buckets["authUsers"], rows);
        let per_row = (database.bytes.len() - 15 * 4096) / 120;
        assert!(
            per_row < value_len + value_len / 16 + 1024,
            "{value_len}: {per_row}"
        );
    }
}

#[test]
fn branches_with_large_keys_get_overflow_pages() {
    let rows = many(40, 5000, 0);
    let database = users(rows.clone());
    assert_eq!(database.buckets["authUsers"], rows);
    assert!(database.levels["authUsers"] > 3);
}

#[test]
fn no_branch_has_a_single_child() {
    // A leaf has room for 60 of these rows, a branch for 127 leaves. The counts are those around the first leaves and
    // branches.
    let around = |count: u32| count - 2..count + 3;
    let counts = (0..200)
        .chain(around(60 * 126))
        .chain(around(60 * 127))
        .chain(around(60 * 253));
    for count in counts {
        let rows = many(count, 16, 36);
        assert_eq!(users(rows.clone()).buckets["authUsers"], rows);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_rows_are_read_back(rows in btree_map(vec(any::<u8>(), 1..300), vec(any::<u8>(), 0..6000), 0..200)) {
        let rows: Rows = rows.into_iter().collect();
        prop_assert_eq!(&users(rows.clone()).buckets["authUsers"], &rows);
    }
}

#[test]
fn an_empty_key_is_an_error() {
    let backend = MemoryBackend::new();
    let mut batch = Batch::new();
    batch.put(ColumnFamily::Auth, "user/", Bytes::new());
    backend.write(batch).unwrap();
    let (store, _) = Store::open(Arc::new(backend), Options::default()).unwrap();
    let source = snapshot::Source {
        view: &store.view(),
        applied: Default::default(),
        configuration: &[],
        version: "",
    };
    let result = snapshot::compute_layout(&source);
    assert!(matches!(result, Err(snapshot::Error::Corrupt(_))));
}

/// The fault: meta pages that do not match the other pages. The backup would be found corrupt only when it is needed.
#[test]
fn the_layout_of_another_store_is_an_error() {
    let layout_of = |rows: Rows, layout: Option<snapshot::FileLayout>| {
        let backend = MemoryBackend::new();
        let mut batch = Batch::new();
        for (key, value) in rows {
            batch.put(ColumnFamily::Auth, [b"user/", &key[..]].concat(), value);
        }
        backend.write(batch).unwrap();
        let (store, _) = Store::open(Arc::new(backend), Options::default()).unwrap();
        let source = snapshot::Source {
            view: &store.view(),
            applied: Default::default(),
            configuration: &[],
            version: "",
        };
        let own = snapshot::compute_layout(&source).unwrap();
        (
            own,
            snapshot::write(&source, layout.unwrap_or(own), &mut std::io::sink()),
        )
    };
    let (layout, result) = layout_of(many(500, 10, 10), None);
    result.unwrap();
    let (_, result) = layout_of(many(1000, 10, 10), Some(layout));
    assert!(matches!(result, Err(snapshot::Error::Corrupt(_))));
}

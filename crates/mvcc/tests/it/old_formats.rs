//! Stores that earlier versions have written. The module `compare::compatibility` also opens their real data directories.

use crate::model::Event;
use crate::support::{Fixture, OPTIONS};
use model::{EventKind, Revision, RevisionKey};
use mvcc::Store;
use std::collections::HashMap;
use std::ops::Bound::Unbounded;
use storage::{Backend, Batch, ColumnFamily};

const HEAD: &[u8] = b"mvcc/head";

/// Gives a closed store, which has `events` and was never compacted, the rows of format 2: one in `versions` for each
/// replaced version, and a shorter head.
pub(crate) fn rewrite_as_format_2(backend: &dyn Backend, events: &[Event]) {
    let (mut batch, snapshot) = (Batch::new(), backend.snapshot().unwrap());
    let mut rows = snapshot
        .scan(ColumnFamily::Versions, (Unbounded, Unbounded))
        .unwrap();
    while let Some((key, _)) = rows.next().unwrap() {
        batch.delete(ColumnFamily::Versions, key.to_vec());
    }
    let mut newest = HashMap::new();
    for replaced in events.iter().filter_map(|event| newest.insert(&event.key, event)) {
        let at = RevisionKey {
            main: Revision(replaced.revision),
            sub: replaced.sub,
        };
        let mut key = Vec::from_iter(replaced.key.split(|byte| *byte == 0)).join(&[0, 0xff][..]);
        key.extend([0, 1].into_iter().chain(at.encode().map(|byte| !byte)));
        let kind = u8::from(replaced.kind == EventKind::Delete);
        batch.put(ColumnFamily::Versions, key, vec![kind]);
    }
    if let Some(head) = snapshot.get(ColumnFamily::Meta, HEAD).unwrap() {
        batch.put(ColumnFamily::Meta, HEAD, [&[2], &head[1..41]].concat());
    }
    backend.write(batch).unwrap();
    backend.flush().unwrap();
}

/// Fault: a compaction leaves obsolete records in a store that claims format 2, and 0.6 takes them for live ones.
#[test]
fn opening_a_store_marks_it_as_format_3() {
    let mut fixture = Fixture::new();
    let revision = fixture.put("key", "value");
    let head = || fixture.backend.get(ColumnFamily::Meta, HEAD).unwrap().unwrap();
    let numbers = head().slice(1..41);
    for format in [1, 2] {
        let mut batch = Batch::new();
        batch.put(ColumnFamily::Meta, HEAD, [&[format], &numbers[..]].concat());
        fixture.backend.write(batch).unwrap();
        let (store, _) = Store::open(fixture.backend.clone(), OPTIONS).unwrap();
        assert_eq!(head(), [&[3], &numbers[..], &revision.0.to_be_bytes()].concat());
        store.verify().unwrap();
    }
}

//! State machines on memory stores, and complete store contents to compare.

use bytes::Bytes;
use model::ClusterId;
use state_machine::auth::Tokens;
use state_machine::{Options, StateMachine};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use storage::{Backend, ColumnFamily};

pub(crate) fn options() -> Options {
    Options {
        cluster: ClusterId(1),
        quota_bytes: None,
        mvcc: mvcc::Options::default(),
        lease: lease::Options::default(),
        tokens: Arc::new(Tokens::open("simple", Duration::from_secs(300)).unwrap()),
        learners_max: 1,
    }
}

pub(crate) fn open(backend: Arc<MemoryBackend>) -> StateMachine {
    StateMachine::open(backend, options()).unwrap()
}

/// Returns every row of a store.
pub(crate) fn rows(backend: &MemoryBackend) -> Vec<(ColumnFamily, Bytes, Bytes)> {
    let snapshot = backend.snapshot().unwrap();
    let mut rows = Vec::new();
    for family in ColumnFamily::ALL {
        let mut cursor = snapshot
            .scan(family, (Bound::Unbounded, Bound::Unbounded))
            .unwrap();
        while let Some((key, value)) = cursor.next().unwrap() {
            rows.push((family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        }
    }
    rows
}

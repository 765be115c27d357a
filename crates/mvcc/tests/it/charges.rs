//! What a range charges for the memory of its response.

use crate::support::{Fixture, bytes};
use model::Rejection;
use model::pb::etcdserverpb::RangeRequest;
use mvcc::{MeteredView, ReadMemory};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use storage::{Backend, Batch, ColumnFamily};

struct Budget(AtomicUsize);

impl ReadMemory for Budget {
    fn grow(&self, bytes: usize) -> Result<(), Rejection> {
        let left = self.0.load(Relaxed).checked_sub(bytes);
        self.0.store(left.ok_or(Rejection::TooManyRequests)?, Relaxed);
        Ok(())
    }
}

fn has_room(fixture: &Fixture, request: RangeRequest, budget: usize) -> bool {
    let view = MeteredView {
        view: fixture.view(),
        memory: Some(Arc::new(Budget(budget.into()))),
    };
    let request = RangeRequest {
        key: bytes("a"),
        range_end: bytes("z"),
        ..request
    };
    match view.range_wire(&request) {
        Ok(_) => true,
        Err(mvcc::Error::Rejected(Rejection::TooManyRequests)) => false,
        Err(error) => panic!("{error}"),
    }
}

/// Fault: hundreds of ranges each read a large value before they learn that there is no memory for it.
#[test]
fn large_values_are_charged_once_and_before_they_are_read() {
    let mut fixture = Fixture::new();
    for key in ["a", "b"] {
        fixture.put(key, &"v".repeat(100_000));
    }
    let limited = |limit, keys_only| RangeRequest {
        limit,
        keys_only,
        ..RangeRequest::default()
    };
    assert!(has_room(&fixture, limited(0, false), 220_000));
    assert!(has_room(&fixture, limited(1, false), 120_000));
    assert!(has_room(&fixture, limited(0, true), 20_000));

    // From here on, an attempt to read a value would fail in another way.
    let mut batch = Batch::new();
    batch.delete_range(ColumnFamily::Log, vec![0], vec![255]);
    fixture.backend.write(batch).unwrap();
    fixture.put("zz", "makes a new view");
    assert!(!has_room(&fixture, limited(0, false), 90_000));
}

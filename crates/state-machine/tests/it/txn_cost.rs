//! Limits of the keys that a transaction visits.

use model::pb::etcdserverpb as pb;
use model::{KeyRange, Rejection};
use mvcc::{Store, View};
use pb::request_op::Request as Op;
use state_machine::txn_cost::{check, check_rows, needs_row_check, ranges};
use std::sync::Arc;
use storage::memory::MemoryBackend;

const KEYS: u64 = 10_000;

/// Returns a store with [`KEYS`] keys `k…`, most of which may be deleted again, and one key `z`.
fn view(deleted: bool) -> Arc<View> {
    let (store, mut writer) = Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default()).unwrap();
    let mut tx = writer.begin();
    for key in 0..KEYS {
        tx.put(format!("k{key:05}").into(), "v".into(), 0).unwrap();
    }
    tx.put("z".into(), "v".into(), 0).unwrap();
    tx.finish();
    writer.commit().unwrap();
    if deleted {
        let mut tx = writer.begin();
        // Scans would skip longer runs.
        for key in (0..KEYS).filter(|key| key % 25 != 0) {
            tx.delete_range(&KeyRange::Single(format!("k{key:05}").into()))
                .unwrap();
        }
        tx.finish();
        writer.commit().unwrap();
    }
    store.view()
}

fn compares(count: usize) -> pb::TxnRequest {
    let compare = pb::Compare {
        key: "k".into(),
        range_end: "l".into(),
        ..Default::default()
    };
    pb::TxnRequest {
        compare: vec![compare; count],
        ..Default::default()
    }
}

fn txn(success: Vec<Op>) -> pb::TxnRequest {
    let op = |request| pb::RequestOp {
        request: Some(request),
    };
    pb::TxnRequest {
        success: success.into_iter().map(op).collect(),
        ..Default::default()
    }
}

fn list(limit: i64) -> Op {
    Op::RequestRange(pb::RangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        limit,
        ..Default::default()
    })
}

fn delete_all() -> Op {
    Op::RequestDeleteRange(pb::DeleteRangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        ..Default::default()
    })
}

/// The attack had 63 nested transactions with 64 comparisons each: 77 kB for 40 million visits.
#[test]
fn nested_comparisons_of_many_keys_are_rejected() {
    let attack = txn((0..63).map(|_| Op::RequestTxn(compares(64))).collect());
    assert_eq!(ranges(&attack), 4032);
    assert_eq!(
        check(&view(false), &attack, 1_000_000),
        Err(Rejection::TooManyTxnKeys)
    );

    // Deleted keys are visited, too. Only the check of rows can see them.
    let view = view(true);
    assert_eq!(check(&view, &attack, 2_000_000), Ok(()));
    assert!(needs_row_check(ranges(&attack)));
    let result = check_rows(&view, &attack, 2_000_000);
    assert!(matches!(
        result,
        Err(mvcc::Error::Rejected(Rejection::TooManyTxnKeys))
    ));
}

#[test]
fn all_keys_can_be_visited_once_whatever_the_limit() {
    let view = view(false);
    for allowed in [compares(1), txn(vec![delete_all()]), txn(vec![list(0)])] {
        assert_eq!(check(&view, &allowed, 0), Ok(()), "{allowed:?}");
    }
    // Only one branch is executed.
    let either = pb::TxnRequest {
        failure: txn(vec![delete_all()]).success,
        ..txn(vec![list(0)])
    };
    assert_eq!(check(&view, &either, 0), Ok(()));
    for repeated in [compares(2), txn(vec![delete_all(), list(0)])] {
        assert_eq!(check(&view, &repeated, 0), Err(Rejection::TooManyTxnKeys));
        assert_eq!(check(&view, &repeated, 3 * KEYS), Ok(()));
    }
}

#[test]
fn short_pages_of_many_keys_are_cheap() {
    let view = view(false);
    let pages = txn((0..128).map(|_| list(10)).collect());
    assert_eq!(check(&view, &pages, 300_000), Ok(()));
    assert!(check_rows(&view, &pages, 300_000).is_ok());
    let gets = txn(vec![
        Op::RequestRange(pb::RangeRequest::default()),
        Op::RequestPut(pb::PutRequest::default()),
    ]);
    assert_eq!(ranges(&gets), 0);
}

#[test]
fn deleted_keys_count_unless_a_range_can_skip_them() {
    let (store, mut writer) = Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default()).unwrap();
    let mut tx = writer.begin();
    for key in 0..KEYS {
        tx.put(format!("k{key:05}").into(), "v".into(), 0).unwrap();
    }
    tx.delete_range(&KeyRange::all()).unwrap();
    let newest = tx.finish().0;
    writer.commit().unwrap();
    for (revision, is_accepted) in [(0, true), (newest - 1, false), (newest, false)] {
        let range = pb::RangeRequest {
            key: "k".into(),
            range_end: "l".into(),
            revision,
            ..Default::default()
        };
        let request = txn(vec![Op::RequestRange(range); 100]);
        assert_eq!(
            check_rows(&store.view(), &request, 10 * KEYS).is_ok(),
            is_accepted,
            "{revision}"
        );
    }
}

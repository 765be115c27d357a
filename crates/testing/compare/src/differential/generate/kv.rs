//! Requests for keys and values.

use super::rng::SeededRng;
use crate::differential::step::{NOW, Step};
use bytes::Bytes;
use model::pb::etcdserverpb::compare::TargetUnion;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, HashKvRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};

/// Largest depth of nested transactions.
const DEPTH_MAX: u32 = 3;

pub(super) fn range(rng: &mut SeededRng) -> Vec<Step> {
    let streamed = rng.one_in(8);
    let count = rng.below(12);
    let one = |_| {
        let mut request = range_request(rng);
        if !streamed {
            return Step::new("KV/Range", &request);
        }
        if !request.range_end.is_empty() {
            // etcd sorts the keys of each chunk separately and begins the next after its last key, which loses or
            // repeats keys.
            request.sort_target = 0;
        }
        Step::new("KV/RangeStream", &request)
    };
    (0..=count).map(one).collect()
}

fn range_request(rng: &mut SeededRng) -> RangeRequest {
    let (key, range_end) = rng.range();
    let mut request = RangeRequest {
        key,
        range_end,
        serializable: rng.one_in(3),
        keys_only: rng.one_in(6),
        count_only: rng.one_in(8),
        ..RangeRequest::default()
    };
    if rng.one_in(3) {
        request.limit = rng.pick(&[1, 1, 2, 3, 5, 100, 0, -1, i64::MAX, i64::MIN]);
    }
    if rng.one_in(3) {
        request.revision = rng.revision();
    }
    if rng.one_in(3) {
        request.sort_order = rng.variant(3);
        request.sort_target = rng.variant(5);
    }
    for bound in [
        &mut request.min_mod_revision,
        &mut request.max_mod_revision,
        &mut request.min_create_revision,
        &mut request.max_create_revision,
    ] {
        if rng.one_in(10) {
            *bound = rng.revision();
        }
    }
    request
}

pub(super) fn put(rng: &mut SeededRng) -> Vec<Step> {
    let mut request = put_request(rng);
    if rng.one_in(3000) {
        // Around the largest sizes of a request and of a message.
        let size = rng.pick(&[1_572_864 - 512, 1_600_000, 2_200_000]);
        request.value = vec![b'v'; size].into();
    }
    vec![Step::new("KV/Put", &request)]
}

fn put_request(rng: &mut SeededRng) -> PutRequest {
    let mut request = PutRequest {
        key: rng.key(),
        value: rng.value(),
        prev_kv: rng.one_in(3),
        ignore_value: rng.one_in(12),
        ignore_lease: rng.one_in(12),
        ..PutRequest::default()
    };
    if request.ignore_value && !rng.one_in(10) {
        request.value = Bytes::new();
    }
    if rng.one_in(4) && (!request.ignore_lease || rng.one_in(10)) {
        request.lease = rng.lease();
    }
    request
}

pub(super) fn delete(rng: &mut SeededRng) -> Vec<Step> {
    vec![Step::new("KV/DeleteRange", &delete_request(rng))]
}

fn delete_request(rng: &mut SeededRng) -> DeleteRangeRequest {
    let (key, range_end) = rng.range();
    // Deletions of all keys are rare, because reads need some.
    let single = range_end.as_ref() == b"\0" && !rng.one_in(8);
    DeleteRangeRequest {
        key,
        range_end: if single { Bytes::new() } else { range_end },
        prev_kv: rng.one_in(3),
    }
}

pub(super) fn txn(rng: &mut SeededRng) -> Vec<Step> {
    let mut request = match rng.below(200) {
        0 => large_txn(rng),
        _ => txn_request(rng, 0),
    };
    avoid_crash(&mut request, false);
    vec![Step::new("KV/Txn", &request)]
}

/// Lets no put keep a value or a lease after a deletion of all keys from some key on. That can crash etcd, so Quorate
/// rejects it. Returns whether such a deletion can have run by the end of the transaction.
fn avoid_crash(txn: &mut TxnRequest, has_deleted: bool) -> bool {
    let branches = [&mut txn.success, &mut txn.failure].map(|branch| {
        let mut has_deleted = has_deleted;
        for operation in branch {
            match &mut operation.request {
                Some(Request::RequestDeleteRange(delete)) => {
                    has_deleted |= delete.range_end.as_ref() == b"\0"
                }
                Some(Request::RequestPut(put)) if has_deleted => {
                    (put.ignore_value, put.ignore_lease) = (false, false)
                }
                Some(Request::RequestTxn(nested)) => has_deleted = avoid_crash(nested, has_deleted),
                _ => {}
            }
        }
        has_deleted
    });
    branches.contains(&true)
}

fn txn_request(rng: &mut SeededRng, depth: u32) -> TxnRequest {
    let compares = rng.pick(&[0, 1, 1, 2, 3]);
    let compare = (0..compares).map(|_| compare(rng)).collect();
    let mut branch = || {
        let count = rng.pick(&[0, 1, 1, 2, 3, 5]);
        (0..count).map(|_| operation(rng, depth)).collect()
    };
    let (success, failure) = (branch(), branch());
    TxnRequest {
        compare,
        success,
        failure,
    }
}

/// Returns a transaction with about the largest number of operations.
fn large_txn(rng: &mut SeededRng) -> TxnRequest {
    let count = 127 + rng.below(3);
    let put = |n: i64| RequestOp {
        request: Some(Request::RequestPut(PutRequest {
            key: format!("many/{n}").into(),
            ..PutRequest::default()
        })),
    };
    TxnRequest {
        success: (0..count).map(put).collect(),
        ..TxnRequest::default()
    }
}

fn operation(rng: &mut SeededRng, depth: u32) -> RequestOp {
    let request = match rng.below(24) {
        0 => None,
        1..=7 => Some(Request::RequestRange(range_request(rng))),
        8..=15 => Some(Request::RequestPut(put_request(rng))),
        16..=20 => Some(Request::RequestDeleteRange(delete_request(rng))),
        _ if depth < DEPTH_MAX => Some(Request::RequestTxn(txn_request(rng, depth + 1))),
        _ => None,
    };
    // Operations without a request are rejected, so they are rare.
    if request.is_none() && !rng.one_in(8) {
        return RequestOp {
            request: Some(Request::RequestPut(put_request(rng))),
        };
    }
    RequestOp { request }
}

fn compare(rng: &mut SeededRng) -> Compare {
    let (key, range_end) = rng.range();
    let target = rng.variant(5);
    // A value of another type than the target is rare.
    let given = if rng.one_in(30) {
        rng.below(6)
    } else {
        i64::from(target)
    };
    let target_union = match given {
        0 => Some(TargetUnion::Version(rng.below(6) - 1)),
        1 => Some(TargetUnion::CreateRevision(rng.revision())),
        2 => Some(TargetUnion::ModRevision(rng.revision())),
        3 => Some(TargetUnion::Value(rng.value())),
        4 => Some(TargetUnion::Lease(if rng.one_in(2) { 0 } else { rng.lease() })),
        _ => None,
    };
    Compare {
        result: rng.variant(4),
        target,
        key,
        range_end,
        target_union,
    }
}

pub(super) fn compact(rng: &mut SeededRng) -> Vec<Step> {
    let request = CompactionRequest {
        revision: rng.revision(),
        // etcd's HashKV returns different results before and after the files are compacted, so wait for that.
        physical: true,
    };
    vec![Step::new("KV/Compact", &request)]
}

pub(super) fn hash(rng: &mut SeededRng) -> Vec<Step> {
    let revision = if rng.one_in(3) { 0 } else { rng.revision() };
    vec![Step::new("Maintenance/HashKV", &HashKvRequest { revision })]
}

/// Hashes the history that remains after compactions.
pub(super) fn hash_now() -> Vec<Step> {
    let hashes = [0, NOW, NOW - 1, NOW - 10];
    let hashes = hashes.map(|revision| Step::new("Maintenance/HashKV", &HashKvRequest { revision }));
    hashes.to_vec()
}

/// Reads all keys.
pub(super) fn everything() -> Vec<Step> {
    let request = RangeRequest {
        key: Bytes::from_static(b"\0"),
        range_end: Bytes::from_static(b"\0"),
        ..RangeRequest::default()
    };
    vec![Step::new("KV/Range", &request)]
}

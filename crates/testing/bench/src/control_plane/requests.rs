//! The requests of the API server's storage layer.

use bytes::Bytes;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
    WatchRequest,
};

const PAGE_KEYS: i64 = 500;

pub(super) fn put(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    let put = PutRequest {
        key,
        value,
        lease,
        ..PutRequest::default()
    };
    RequestOp {
        request: Some(Request::RequestPut(put)),
    }
}

pub(super) fn create(key: Bytes, value: Bytes, lease: i64) -> TxnRequest {
    TxnRequest {
        failure: Vec::new(),
        ..if_unchanged(key.clone(), 0, put(key, value, lease))
    }
}

pub(super) fn update(key: Bytes, value: Bytes, revision: i64) -> TxnRequest {
    if_unchanged(key.clone(), revision, put(key, value, 0))
}

pub(super) fn delete(key: Bytes, revision: i64) -> TxnRequest {
    let delete = DeleteRangeRequest {
        key: key.clone(),
        ..DeleteRangeRequest::default()
    };
    let request = Some(Request::RequestDeleteRange(delete));
    if_unchanged(key, revision, RequestOp { request })
}

pub(super) fn claim_compaction(version: i64, revision: i64) -> TxnRequest {
    let key = Bytes::from_static(b"compact_rev_key");
    let write = put(key.clone(), revision.to_string().into(), 0);
    write_or_get(key, CompareTarget::Version, TargetUnion::Version(version), write)
}

fn if_unchanged(key: Bytes, revision: i64, write: RequestOp) -> TxnRequest {
    write_or_get(key, CompareTarget::Mod, TargetUnion::ModRevision(revision), write)
}

fn write_or_get(key: Bytes, target: CompareTarget, expected: TargetUnion, write: RequestOp) -> TxnRequest {
    let compare = Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.clone(),
        target_union: Some(expected),
        ..Compare::default()
    };
    let request = Some(Request::RequestRange(RangeRequest {
        key,
        ..RangeRequest::default()
    }));
    TxnRequest {
        compare: vec![compare],
        success: vec![write],
        failure: vec![RequestOp { request }],
    }
}

pub(super) fn get(key: Bytes) -> RangeRequest {
    RangeRequest {
        key,
        limit: 1,
        ..RangeRequest::default()
    }
}

pub(super) fn page(prefix: &str, from: Bytes, revision: i64) -> RangeRequest {
    RangeRequest {
        key: from,
        range_end: range_end(prefix),
        limit: PAGE_KEYS,
        revision,
        ..RangeRequest::default()
    }
}

pub(super) fn watch(prefix: &'static str, start_revision: i64) -> WatchRequest {
    let create = WatchCreateRequest {
        key: prefix.into(),
        range_end: range_end(prefix),
        start_revision,
        prev_kv: true,
        progress_notify: true,
        ..WatchCreateRequest::default()
    };
    WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(create)),
    }
}

fn range_end(prefix: &str) -> Bytes {
    debug_assert!(prefix.ends_with('/'));
    format!("{}0", prefix.trim_end_matches('/')).into()
}

//! Finds out what etcd would say to a write. Its API tells a client neither its limits nor its own permissions.
//!
//! A padded read finds the size limit, a read with many conditions finds the limit for operations, and a delete in a branch that never runs finds the permissions.

use crate::prefix::PlanBug;
use crate::prefix::batch::{Write, transaction};
use crate::prefix::cluster::{CallError, Cluster};
use crate::prefix::rehearsal::false_condition;
use bytes::Bytes;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{DeleteRangeRequest, RequestOp, TxnRequest};
use model::{ChangeTag, Rejection};
use prost::Message;
use support::seeded_bugs::seeded_bug;

/// Servers accept gRPC messages that are this much larger than `max-request-bytes`.
const GRPC_OVERHEAD_BYTES: usize = 512 << 10;
/// What a log entry adds to its transaction, without the name of the user.
const ENTRY_OVERHEAD_BYTES: usize = 17;
/// A cluster with a lower limit could not even store its own members.
const ALWAYS_FITS_BYTES: usize = 512;

/// Fails if a transaction exceeds `max-request-bytes`. That limit is not checked for reads, but the limit of gRPC is, and
/// the two have a fixed distance. So this sends a read of the right size.
#[seeded_bug(PlanBug::ProbeIsTooSmall, GRPC_OVERHEAD_BYTES => 0)]
pub(crate) fn check_size(
    cluster: &mut dyn Cluster,
    writes: &[Write],
    tag: Option<ChangeTag<'_>>,
) -> Result<(), CallError> {
    let entry_bytes = transaction(writes, tag).encoded_len() + ENTRY_OVERHEAD_BYTES;
    let Some(first) = writes.first().filter(|_| entry_bytes > ALWAYS_FITS_BYTES) else {
        return Ok(());
    };
    let bytes = entry_bytes + GRPC_OVERHEAD_BYTES;
    let padding = Bytes::from(vec![0; bytes]);
    let read = |padding| TxnRequest {
        compare: vec![false_condition(&first.key, padding)],
        ..TxnRequest::default()
    };
    let excess = read(padding.clone()).encoded_len() - bytes;
    cluster.txn(read(padding.slice(excess..))).map(drop)
}

/// Returns the number of operations, up to `needed`, that a transaction may have. The user must be allowed to read `key`.
pub(crate) fn operations_max(cluster: &mut dyn Cluster, key: &Bytes, needed: usize) -> usize {
    let (mut accepted, mut refused, mut count) = (1, needed + 1, needed);
    while accepted + 1 < refused {
        let read = TxnRequest {
            compare: vec![false_condition(key, Bytes::new()); count],
            ..TxnRequest::default()
        };
        // The rehearsal reports any other error.
        match cluster.txn(read) {
            Err(CallError::Rejected(Rejection::TooManyOps)) => refused = count,
            _ => accepted = count,
        }
        count = accepted.midpoint(refused);
    }
    accepted
}

/// Fails unless the user may write all keys from `first` to `last`.
///
/// etcd checks that only when it applies a log entry, and even reading a role takes one. This is the smallest such entry.
/// It has no put, so the quota does not apply, and no condition, so its branch for a failure never runs.
#[seeded_bug(PlanBug::ProbeDeletes, Vec::new() => vec![delete.clone()])]
pub(crate) fn check_permission(
    cluster: &mut dyn Cluster,
    first: &Bytes,
    last: &Bytes,
) -> Result<(), CallError> {
    let delete = RequestOp {
        request: Some(Request::RequestDeleteRange(DeleteRangeRequest {
            key: first.clone(),
            range_end: if first == last {
                Bytes::new()
            } else {
                [last, &[0][..]].concat().into()
            },
            prev_kv: false,
        })),
    };
    let request = TxnRequest {
        success: Vec::new(),
        failure: vec![delete],
        ..TxnRequest::default()
    };
    cluster.txn(request).map(drop)
}

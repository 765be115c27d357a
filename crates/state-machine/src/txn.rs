//! Transactions.
//!
//! A transaction is executed in three passes, each in the order of the operations. First, all comparisons, including
//! nested ones, are evaluated on the state before the transaction. Then the operations of the chosen branches are
//! checked on the same state. Finally they are executed, and only an error of the store can still fail. A transaction
//! is therefore atomic.

use crate::error::ApplyError;
use crate::write::{Client, WriteRequest};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::response_op::Response;
use model::{KeyRange, Revision};
use mvcc::{Kv, Read};
use std::cmp::Ordering;
use std::ops::ControlFlow;

/// Returns whether a transaction can be served without the log: every operation of both branches is a range. A nested
/// transaction does not count as read-only, even if it only reads.
pub fn is_read_only(request: &pb::TxnRequest) -> bool {
    request
        .success
        .iter()
        .chain(&request.failure)
        .all(|op| matches!(op.request, Some(Op::RequestRange(_))))
}

/// Returns whether a read-only transaction needs no read barrier: all its ranges are serializable. Its comparisons are
/// ignored.
pub fn is_serializable(request: &pb::TxnRequest) -> bool {
    request
        .success
        .iter()
        .chain(&request.failure)
        .all(|op| matches!(&op.request, Some(Op::RequestRange(range)) if range.serializable))
}

/// Executes a read-only transaction (see [`is_read_only`]) on a view.
pub fn read_only(view: &impl Read, request: &pb::TxnRequest) -> mvcc::Result<pb::TxnResponse> {
    let branches = choose_branches(view, request)?;
    let ops = branch(request, branches[0]);
    for op in ops {
        if let Some(Op::RequestRange(range)) = &op.request {
            view.check_revision(range.revision)?;
        }
    }
    let mut responses = Vec::with_capacity(ops.len());
    for op in ops {
        if let Some(Op::RequestRange(range)) = &op.request {
            responses.push(response(Response::ResponseRange(view.range(range)?)));
        }
    }
    Ok(pb::TxnResponse {
        header: header(view.revision()),
        succeeded: branches[0],
        responses,
    })
}

/// Executes a transaction. If no client waits, ranges are skipped.
pub(crate) fn execute(
    write: &mut WriteRequest<'_>,
    request: &pb::TxnRequest,
    client: Client<'_>,
) -> Result<pb::TxnResponse, ApplyError> {
    let branches = choose_branches(&write.tx, request)?;
    check(write, request, &mut branches.iter())?;
    let mut response = run(write, request, &mut branches.iter(), client)?;
    response.header = header(write.revision());
    Ok(response)
}

fn branch(request: &pb::TxnRequest, success: bool) -> &[pb::RequestOp] {
    if success {
        &request.success
    } else {
        &request.failure
    }
}

/// Returns which branch each transaction takes: the outer one first, then those nested in its chosen branch, in order.
fn choose_branches(read: &impl Read, request: &pb::TxnRequest) -> mvcc::Result<Vec<bool>> {
    let mut branches = Vec::with_capacity(1);
    choose_into(read, request, &mut branches)?;
    Ok(branches)
}

fn choose_into(read: &impl Read, request: &pb::TxnRequest, branches: &mut Vec<bool>) -> mvcc::Result<()> {
    let mut success = true;
    for compare in &request.compare {
        if !evaluate_compare(read, compare)? {
            success = false;
            break;
        }
    }
    branches.push(success);
    for op in branch(request, success) {
        if let Some(Op::RequestTxn(nested)) = &op.request {
            choose_into(read, nested, branches)?;
        }
    }
    Ok(())
}

/// Returns whether a comparison holds for every key in its range. If there is no key, numbers are compared with 0. A
/// comparison of values is false then, because an empty operand could not be distinguished from a missing value.
fn evaluate_compare(read: &impl Read, compare: &pb::Compare) -> mvcc::Result<bool> {
    let (mut found, mut all) = (false, true);
    let mut visit = |kv: Kv| {
        found = true;
        all = compare_kv(compare, &CompareFields::of(&kv));
        if all {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    };
    match KeyRange::new(compare.key.clone(), compare.range_end.clone()) {
        KeyRange::Single(key) => {
            if let Some(kv) = read.get(&key)? {
                let _ = visit(kv);
            }
        }
        range => read.scan(&range, &mut visit)?,
    }
    if found {
        return Ok(all);
    }
    Ok(compare.target != CompareTarget::Value as i32 && compare_kv(compare, &CompareFields::default()))
}

/// Fields of a key that can be compared; all zero for a missing key.
#[derive(Default)]
struct CompareFields<'a> {
    value: &'a [u8],
    create: i64,
    modified: i64,
    version: i64,
    lease: i64,
}

impl<'a> CompareFields<'a> {
    fn of(kv: &'a Kv) -> CompareFields<'a> {
        CompareFields {
            value: &kv.value,
            create: kv.create,
            modified: kv.modified,
            version: kv.version,
            lease: kv.lease,
        }
    }
}

/// Evaluates a comparison for one key. As in etcd, an operand whose type does not match the target counts as 0 or
/// empty, unknown targets compare as equal, and unknown relations hold.
fn compare_kv(compare: &pb::Compare, fields: &CompareFields<'_>) -> bool {
    let operand = compare.target_union.as_ref();
    let ordering = match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Value) => {
            let value = match operand {
                Some(TargetUnion::Value(value)) => &value[..],
                _ => &[],
            };
            fields.value.cmp(value)
        }
        Ok(CompareTarget::Create) => fields.create.cmp(&match operand {
            Some(TargetUnion::CreateRevision(revision)) => *revision,
            _ => 0,
        }),
        Ok(CompareTarget::Mod) => fields.modified.cmp(&match operand {
            Some(TargetUnion::ModRevision(revision)) => *revision,
            _ => 0,
        }),
        Ok(CompareTarget::Version) => fields.version.cmp(&match operand {
            Some(TargetUnion::Version(version)) => *version,
            _ => 0,
        }),
        Ok(CompareTarget::Lease) => fields.lease.cmp(&match operand {
            Some(TargetUnion::Lease(lease)) => *lease,
            _ => 0,
        }),
        Err(_) => Ordering::Equal,
    };
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}

/// Rejects the transaction if an operation of the chosen branches cannot be executed.
fn check(
    write: &WriteRequest<'_>,
    request: &pb::TxnRequest,
    branches: &mut std::slice::Iter<'_, bool>,
) -> Result<(), ApplyError> {
    let success = *branches.next().unwrap_or(&false);
    for op in branch(request, success) {
        match &op.request {
            Some(Op::RequestRange(range)) => write.tx.check_revision(range.revision)?,
            Some(Op::RequestPut(put)) => write.check_put(put)?,
            Some(Op::RequestDeleteRange(_)) | None => {}
            Some(Op::RequestTxn(nested)) => check(write, nested, branches)?,
        }
    }
    Ok(())
}

fn run(
    write: &mut WriteRequest<'_>,
    request: &pb::TxnRequest,
    branches: &mut std::slice::Iter<'_, bool>,
    client: Client<'_>,
) -> Result<pb::TxnResponse, ApplyError> {
    let succeeded = *branches.next().unwrap_or(&false);
    let ops = branch(request, succeeded);
    let mut responses = Vec::with_capacity(ops.len());
    for op in ops {
        responses.push(match &op.request {
            Some(Op::RequestRange(range)) => response(Response::ResponseRange(write.range(range, client)?)),
            Some(Op::RequestPut(put)) => response(Response::ResponsePut(write.put(put, client)?)),
            Some(Op::RequestDeleteRange(delete)) => {
                response(Response::ResponseDeleteRange(write.delete_range(delete, client)?))
            }
            // The header of a nested response stays empty, as in etcd.
            Some(Op::RequestTxn(nested)) => {
                let mut nested = run(write, nested, branches, client)?;
                nested.header = Some(pb::ResponseHeader::default());
                response(Response::ResponseTxn(nested))
            }
            None => pb::ResponseOp::default(),
        });
    }
    Ok(pb::TxnResponse {
        header: None,
        succeeded,
        responses,
    })
}

fn response(response: Response) -> pb::ResponseOp {
    pb::ResponseOp {
        response: Some(response),
    }
}

/// Returns a header with only the revision set.
pub(crate) fn header(revision: Revision) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader {
        revision: revision.0,
        ..Default::default()
    })
}

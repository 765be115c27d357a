//! The operations of locks and service discovery. Their stores have a past, on which the cost must not depend.

use crate::member::{GROUP, Member, fill};
use crate::operations::Failure;
use bytes::Bytes;
use lease::{Lessor, Renewal};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use model::pb::etcdserverpb::request_op::Request as Op;
use prost::Message;
use std::hint::black_box;
use std::mem::ManuallyDrop;
use std::time::Duration;

/// Keys that have come and gone. Reading them would take several times the instructions of the operations.
const DELETED_KEYS: usize = 5_000;
const INSTANCES: usize = 5;
const LEASES: usize = 3_000;

fn key(number: usize) -> Bytes {
    format!("a/{:08x}", (number as u32).wrapping_mul(0x9e37_79b9)).into()
}

fn put(number: usize) -> Op {
    Op::RequestPut(pb::PutRequest {
        key: key(number),
        ..Default::default()
    })
}

fn delete(number: usize) -> Op {
    Op::RequestDeleteRange(pb::DeleteRangeRequest {
        key: key(number),
        ..Default::default()
    })
}

fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "a/".into(),
        range_end: "a0".into(),
        ..Default::default()
    }
}

fn commit(member: &mut Member, ops: impl IntoIterator<Item = Op>) -> Result<(), Failure> {
    let success = ops.into_iter().map(|op| pb::RequestOp { request: Some(op) });
    let request = pb::TxnRequest {
        success: success.collect(),
        ..Default::default()
    };
    member.txn(request.encode_to_vec().into())?;
    member.commit()?;
    member.encode_responses();
    Ok(())
}

/// Returns a member with `live` keys among the deleted ones. Freeing it would distort the counts.
fn used(live: usize) -> Result<ManuallyDrop<Member>, Failure> {
    let mut member = ManuallyDrop::new(Member::new()?);
    commit(&mut member, (DELETED_KEYS..DELETED_KEYS + live).map(put))?;
    for first in (0..DELETED_KEYS).step_by(GROUP) {
        commit(&mut member, (first..first + GROUP).map(put))?;
        commit(&mut member, (first..first + GROUP).map(delete))?;
    }
    Ok(member)
}

pub(crate) fn lock(count: usize) -> Result<(), Failure> {
    let mut member = used(0)?;
    let holder = pb::RangeRequest {
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        ..all_keys()
    };
    for number in DELETED_KEYS..DELETED_KEYS + count {
        commit(&mut member, [put(number), Op::RequestRange(holder.clone())])?;
        commit(&mut member, [delete(number)])?;
    }
    Ok(())
}

pub(crate) fn list(count: usize) -> Result<(), Failure> {
    let member = used(INSTANCES)?;
    (0..count).try_for_each(|_| member.range(all_keys().encode_to_vec().into()))
}

/// A millisecond passes between two renewals, and the leader looks for expired leases whenever the lessor asks for it.
pub(crate) fn renew(count: usize) -> Result<(), Failure> {
    let mut lessor = ManuallyDrop::new(Lessor::new(lease::Options::default()));
    let id = |number: usize| (1 + number % LEASES) as i64;
    lessor.promote(Duration::ZERO, Duration::ZERO);
    let mut wakeup = Some(Duration::ZERO);
    for number in 0..LEASES + count {
        let now = Duration::from_millis(number as u64);
        if number < LEASES {
            lessor.grant(LeaseId(id(number)), 10)?;
        }
        let request = pb::LeaseKeepAliveRequest { id: id(number) }.encode_to_vec();
        let id = pb::LeaseKeepAliveRequest::decode(&request[..])?.id;
        let Renewal::Renewed { ttl, .. } = lessor.renew(LeaseId(id), now) else {
            return Err("a lease has ended".into());
        };
        let mut response = pb::LeaseKeepAliveResponse {
            header: None,
            id,
            ttl,
        };
        fill(&mut response.header);
        black_box(response.encode_to_vec());
        if wakeup.is_some_and(|wakeup| wakeup <= now) {
            black_box(lessor.expired(now, GROUP));
            wakeup = lessor.next_wakeup(now);
        }
    }
    Ok(())
}

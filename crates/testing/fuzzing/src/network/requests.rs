//! Encoded requests with the validation that precedes a proposal, and log entries.

use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use prost::Message;
use state_machine::validate;
use std::fmt::Debug;

/// Decodes and validates a message. The first byte selects its type.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    let body = Bytes::copy_from_slice(body);
    match kind % 16 {
        0 => check::<pb::RangeRequest>(body, |request| {
            validate::range(request).is_ok() | validate::range_stream(request).is_ok()
        }),
        1 => check::<pb::PutRequest>(body, |request| validate::put(request).is_ok()),
        2 => check::<pb::DeleteRangeRequest>(body, |request| validate::delete_range(request).is_ok()),
        3 => check::<pb::TxnRequest>(body, |request| {
            validate::txn(request, validate::TXN_OPS_MAX).is_ok()
        }),
        4 => check::<pb::WatchRequest>(body, |_| true),
        5 => check::<pb::LeaseGrantRequest>(body, |_| true),
        6 => check::<pb::AuthRoleGrantPermissionRequest>(body, |_| true),
        7 => check::<pb::AuthUserAddRequest>(body, |_| true),
        8 => check::<pb::MemberAddRequest>(body, |request| {
            state_machine::membership::Member::new("", &request.peer_urls, "", Some(1), request.is_learner)
                .is_ok()
        }),
        9 => check::<pb::AlarmRequest>(body, |_| true),
        10 => check::<pb::CompactionRequest>(body, |_| true),
        11 => check::<pb::DowngradeRequest>(body, |request| {
            request
                .version
                .parse::<state_machine::membership::Version>()
                .is_ok()
        }),
        _ => entry(body),
    }
}

/// Checks that a request remains the same when it is encoded and decoded again.
fn check<M: Message + Default + PartialEq + Debug>(body: Bytes, validate: impl FnOnce(&M) -> bool) -> bool {
    let Ok(request) = M::decode(body) else {
        return false;
    };
    let sound = validate(&request);
    let again = M::decode(&request.encode_to_vec()[..]).expect("an encoded message can be decoded");
    assert!(again == request, "{request:?} becomes {again:?}");
    sound
}

fn entry(body: Bytes) -> bool {
    let Ok(command) = model::Command::decode(body) else {
        return false;
    };
    let again = model::Command::decode(command.encode()).expect("an encoded message can be decoded");
    assert_eq!(again.encode(), command.encode());
    let _ = state_machine::quota::cost(&command.request);
    true
}

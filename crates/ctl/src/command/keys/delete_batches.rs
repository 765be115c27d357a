//! `del --batch`: deletes a range in several requests, so that the writes of other clients get their turns in between.

use crate::context::revision;
use crate::exit::{Failure, Result};
use bytes::Bytes;
use import::prefix::Revisions;
use model::{ChangeTag, KeyRange};
use rpc_client::pb::etcdserverpb::request_op::Request;
use rpc_client::pb::etcdserverpb::response_op::Response;
use rpc_client::pb::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, RangeRequest, RequestOp, TxnRequest,
};
use rpc_client::{Client, kv};
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of a deletion in batches must find.
    pub(crate) enum BatchBug {
        /// A batch ends before its last key.
        LastKeyKept,
        /// The first batch takes the whole range.
        RestIncluded,
    }
}

/// Executes `rest`, which has a range, with at most `size` keys in each request. Adds the revisions of the deletions
/// to `revisions`.
pub(super) async fn run(
    client: &Client,
    mut rest: DeleteRangeRequest,
    size: u32,
    revisions: &mut Revisions,
) -> Result<DeleteRangeResponse> {
    let mut total = DeleteRangeResponse::default();
    loop {
        let first = revisions.iter().next().unwrap_or(0);
        match delete_next(client, &mut rest, size, first).await {
            Ok((response, has_more)) => {
                if response.deleted > 0 {
                    revisions.add(revision(&response.header));
                }
                total.header = response.header;
                total.deleted += response.deleted;
                total.prev_kvs.extend(response.prev_kvs);
                if !has_more {
                    return Ok(total);
                }
            }
            Err(error) => {
                if total.deleted > 0 {
                    let deleted = total.deleted;
                    print_error!(
                        "At least {deleted} keys were deleted. Repeat the command to delete the rest."
                    );
                }
                return Err(Failure::from(error));
            }
        }
    }
}

async fn delete_next(
    client: &Client,
    rest: &mut DeleteRangeRequest,
    size: u32,
    first: i64,
) -> rpc_client::Result<(DeleteRangeResponse, bool)> {
    let request = RangeRequest {
        key: rest.key.clone(),
        range_end: rest.range_end.clone(),
        limit: size.into(),
        keys_only: true,
        ..RangeRequest::default()
    };
    let page = client.range(request).await?;
    let Some(last) = kv::key_values(&page.kvs)?.pop() else {
        let nothing = DeleteRangeResponse {
            header: page.header,
            ..DeleteRangeResponse::default()
        };
        return Ok((nothing, false));
    };
    let batch = split_after(rest, &last.key);
    Ok((delete_as_part(client, batch, last.key, first).await?, page.more))
}

/// Deletes keys as a part of the change that began at the revision `first`, or as its beginning if that is 0.
pub(crate) async fn delete_as_part(
    client: &Client,
    request: DeleteRangeRequest,
    any_key: Bytes,
    first: i64,
) -> rpc_client::Result<DeleteRangeResponse> {
    let tag = ChangeTag { first, message: "" }.condition(any_key, true);
    let delete = vec![RequestOp {
        request: Some(Request::RequestDeleteRange(request)),
    }];
    // The same keys are deleted whether or not the tag holds as a condition.
    let request = TxnRequest {
        compare: vec![tag],
        success: delete.clone(),
        failure: delete,
    };
    let mut response = client.txn(request).await?;
    let Some(Response::ResponseDeleteRange(mut deleted)) =
        response.responses.pop().and_then(|op| op.response)
    else {
        return Err(rpc_client::Error::Malformed(
            "the response has no deletion".to_owned(),
        ));
    };
    deleted.header = response.header;
    Ok(deleted)
}

/// Returns a prefix of all keys that a request can delete, which may be empty.
pub(super) fn common_prefix(request: &DeleteRangeRequest) -> Bytes {
    let DeleteRangeRequest { key, range_end, .. } = request;
    if range_end.is_empty() || KeyRange::after_prefix(key).as_ref() == Some(range_end) {
        return key.clone();
    }
    key.slice(
        ..key
            .iter()
            .zip(range_end)
            .take_while(|(one, other)| one == other)
            .count(),
    )
}

/// Removes the keys up to and including `last` from a request, and returns a request for them.
#[seeded_bug(BatchBug::LastKeyKept, end.clone() => Bytes::copy_from_slice(last))]
#[seeded_bug(BatchBug::RestIncluded, return rest.clone())]
fn split_after(rest: &mut DeleteRangeRequest, last: &[u8]) -> DeleteRangeRequest {
    let end = Bytes::from([last, &[0]].concat());
    DeleteRangeRequest {
        range_end: end.clone(),
        key: std::mem::replace(&mut rest.key, end),
        prev_kv: rest.prev_kv,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use support::SplitMix64;

    fn has(request: &DeleteRangeRequest, key: &[u8]) -> bool {
        key >= &request.key[..] && (request.range_end[..] == [0] || key < &request.range_end[..])
    }

    /// Returns whether batches leave the same keys as one request, and none of them is too large.
    fn matches_one_request(seed: u64) -> bool {
        let mut random = SplitMix64(seed);
        let mut key = || Vec::from_iter((0..=random.below(3)).map(|_| random.pick(&[0, 1, b'a', 255])));
        let mut keys = std::collections::BTreeSet::from_iter((0..30).map(|_| key()));
        let mut rest = DeleteRangeRequest {
            key: key().into(),
            range_end: key().into(),
            prev_kv: false,
        };
        let mut expected = keys.clone();
        expected.retain(|key| !has(&rest, key));
        let size = 1 + seed as usize % 4;
        while let Some(last) = keys.iter().filter(|key| has(&rest, key)).take(size).last() {
            let (batch, before) = (split_after(&mut rest, last), keys.len());
            keys.retain(|key| !has(&batch, key));
            if before - keys.len() > size {
                return false;
            }
        }
        keys == expected
    }

    #[test]
    fn batches_delete_the_same_keys_as_one_request() {
        assert_eq!((0..500).find(|seed| !matches_one_request(*seed)), None);
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, BatchBug, || !(0..500)
        .all(matches_one_request));
}

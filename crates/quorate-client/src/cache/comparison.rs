//! Whether a cluster has the keys of a snapshot, found without downloading them.
//!
//! A restore loses the end of the history, and new writes take its revisions. For each part of the range, the cluster
//! must have the same newest key, which vouches for all before it, none that is newer, and as many keys in all.

use crate::{Client, KeyValue, Snapshot};
use bytes::Bytes;
use client::Lane;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Rejection};

/// Keys in a part. etcd loads them all to answer a request.
const PART_KEYS: usize = 4096;

/// What a snapshot has in the range from `key` to `range_end`.
#[derive(PartialEq, Debug)]
struct Part {
    key: Bytes,
    range_end: Bytes,
    count: usize,
    newest: Option<KeyValue>,
}

/// Returns whether the cluster had exactly the keys of `snapshot` at `revision`.
pub(super) async fn matches(
    client: &Client,
    range: &KeyRange,
    snapshot: &Snapshot,
    revision: i64,
) -> client::Result<bool> {
    for part in parts(range, snapshot, PART_KEYS) {
        match has_part(client, part, revision).await {
            Ok(true) => {}
            Err(error) if !error.is(Rejection::FutureRevision) => return Err(error),
            _ => return Ok(false),
        }
    }
    Ok(true)
}

async fn has_part(client: &Client, part: Part, revision: i64) -> client::Result<bool> {
    let newer = RangeRequest {
        key: part.key,
        range_end: part.range_end,
        min_mod_revision: part.newest.as_ref().map_or(0, KeyValue::revision) + 1,
        keys_only: true,
        limit: 1,
        ..RangeRequest::default()
    };
    // The count ignores the filter.
    let newer = read(client, newer, revision).await?;
    if !newer.kvs.is_empty() || usize::try_from(newer.count) != Ok(part.count) {
        return Ok(false);
    }
    let Some(newest) = part.newest else {
        return Ok(true);
    };
    let request = RangeRequest {
        key: Bytes::copy_from_slice(newest.key()),
        ..RangeRequest::default()
    };
    let found = read(client, request, revision).await?;
    Ok(found.kvs.first().map(KeyValue::decode).transpose()? == Some(newest))
}

/// Reads the present if the revision is compacted. That matches if the keys have not changed since.
async fn read(client: &Client, request: RangeRequest, revision: i64) -> client::Result<RangeResponse> {
    let read = |revision| {
        let request = RangeRequest {
            revision,
            ..request.clone()
        };
        client
            .raw
            .persist(Lane::Bulk, move || client.raw.range(request.clone()))
    };
    match read(revision).await {
        Err(error) if error.is(Rejection::Compacted) => read(0).await,
        result => result,
    }
}

/// Divides the whole range, so that any key that the snapshot lacks is in one of the parts.
fn parts(range: &KeyRange, snapshot: &Snapshot, keys_max: usize) -> Vec<Part> {
    let rest = |key| Part {
        key,
        range_end: range.range_end(),
        count: 0,
        newest: None,
    };
    let (mut parts, mut part) = (Vec::new(), rest(range.start().clone()));
    for kv in snapshot.iter() {
        if part.count == keys_max {
            part.range_end = Bytes::copy_from_slice(kv.key());
            let next = rest(part.range_end.clone());
            parts.push(std::mem::replace(&mut part, next));
        }
        part.count += 1;
        if part
            .newest
            .as_ref()
            .is_none_or(|newest| newest.revision() < kv.revision())
        {
            part.newest = Some(kv.clone());
        }
    }
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_cover_the_range_without_gaps() {
        let kv = |key: &'static str, mod_revision| {
            KeyValue::new(&model::pb::mvccpb::KeyValue {
                key: key.into(),
                mod_revision,
                ..Default::default()
            })
        };
        let part = |key: &'static str, range_end: &'static str, count, newest| Part {
            key: key.into(),
            range_end: range_end.into(),
            count,
            newest,
        };
        let range = KeyRange::prefix(Bytes::from("a/"));
        assert_eq!(
            parts(&range, &Snapshot::default(), 2),
            [part("a/", "a0", 0, None)]
        );
        let snapshot = Snapshot::new(&[kv("a/1", 9), kv("a/2", 4), kv("a/3", 5)], 9);
        assert_eq!(
            parts(&range, &snapshot, 2),
            [
                part("a/", "a/3", 2, Some(kv("a/1", 9))),
                part("a/3", "a0", 1, Some(kv("a/3", 5)))
            ]
        );
    }
}

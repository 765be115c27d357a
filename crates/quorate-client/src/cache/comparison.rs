//! Whether a cluster has the keys of a snapshot, found without downloading them.
//!
//! A restore loses the end of the history, and new writes take its revisions. So for each part of the range, the cluster
//! must have the same newest keys, which vouch for all before them, none that is newer, and as many keys in all.

use crate::{Client, KeyValue, Snapshot};
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use model::{KeyRange, Rejection};
use rpc_client::Lane;
use std::collections::BTreeMap;

/// Keys in a part. etcd loads them all to answer a request.
const PART_KEYS: usize = 4096;
/// The newest keys are compared up to this size, which covers all of a small snapshot.
const RECENT_BYTES: usize = 8 << 10;

/// What a snapshot has in the range from `key` to `range_end`.
#[derive(PartialEq, Debug)]
struct Part {
    key: Bytes,
    range_end: Bytes,
    count: usize,
    newest: Option<KeyValue>,
    /// All keys from some revision on. Empty if the part has none of the newest of the snapshot.
    recent: Vec<KeyValue>,
}

/// Returns whether the cluster had exactly the keys of `snapshot` at `revision`.
pub(super) async fn matches(
    client: &Client,
    range: &KeyRange,
    snapshot: &Snapshot,
    revision: i64,
) -> rpc_client::Result<bool> {
    for part in parts(range, snapshot, PART_KEYS, RECENT_BYTES) {
        match has_part(client, part, revision).await {
            Ok(true) => {}
            Err(error) if !error.is(Rejection::FutureRevision) => return Err(error),
            _ => return Ok(false),
        }
    }
    Ok(true)
}

async fn has_part(client: &Client, part: Part, revision: i64) -> rpc_client::Result<bool> {
    let after_newest = part.newest.as_ref().map_or(0, KeyValue::revision) + 1;
    let request = RangeRequest {
        key: part.key,
        range_end: part.range_end,
        min_mod_revision: part
            .recent
            .iter()
            .map(KeyValue::revision)
            .min()
            .unwrap_or(after_newest),
        limit: part.recent.len() as i64 + 1,
        ..RangeRequest::default()
    };
    let found = read(client, request, revision).await?;
    let recent: rpc_client::Result<Vec<_>> = found.kvs.iter().map(KeyValue::decode).collect();
    // The count ignores the filter.
    if recent? != part.recent || usize::try_from(found.count) != Ok(part.count) {
        return Ok(false);
    }
    let Some(newest) = part.newest.filter(|_| part.recent.is_empty()) else {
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
async fn read(client: &Client, request: RangeRequest, revision: i64) -> rpc_client::Result<RangeResponse> {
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

/// Returns the oldest revision from which on the keys have no more than `bytes_max`.
fn first_recent(snapshot: &Snapshot, bytes_max: usize) -> i64 {
    let mut sizes = BTreeMap::<i64, usize>::new();
    for kv in snapshot.iter() {
        *sizes.entry(kv.revision()).or_default() += kv.key().len() + kv.value().len();
    }
    let mut bytes = 0;
    let too_old = sizes.into_iter().rev().find(|(_, size)| {
        bytes += size;
        bytes > bytes_max
    });
    too_old.map_or(0, |(revision, _)| revision + 1)
}

/// Divides the whole range, so that any key that the snapshot lacks is in one of the parts.
fn parts(range: &KeyRange, snapshot: &Snapshot, keys_max: usize, recent_bytes: usize) -> Vec<Part> {
    let first_recent = first_recent(snapshot, recent_bytes);
    let rest = |key| Part {
        key,
        range_end: range.range_end(),
        count: 0,
        newest: None,
        recent: Vec::new(),
    };
    let (mut parts, mut part) = (Vec::new(), rest(range.start().clone()));
    for kv in snapshot.iter() {
        if part.count == keys_max {
            part.range_end = Bytes::copy_from_slice(kv.key());
            let next = rest(part.range_end.clone());
            parts.push(std::mem::replace(&mut part, next));
        }
        part.count += 1;
        if kv.revision() >= first_recent {
            part.recent.push(kv.clone());
        }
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
        let part = |key: &'static str, range_end: &'static str, count, newest: Option<KeyValue>| Part {
            key: key.into(),
            range_end: range_end.into(),
            count,
            // Only the last revision fits.
            recent: Vec::from_iter(newest.clone().filter(|kv| kv.revision() == 9)),
            newest,
        };
        let range = KeyRange::prefix(Bytes::from("a/"));
        assert_eq!(
            parts(&range, &Snapshot::default(), 2, 5),
            [part("a/", "a0", 0, None)]
        );
        let snapshot = Snapshot::new(&[kv("a/1", 9), kv("a/2", 4), kv("a/3", 5)], 9);
        assert_eq!(
            parts(&range, &snapshot, 2, 5),
            [
                part("a/", "a/3", 2, Some(kv("a/1", 9))),
                part("a/3", "a0", 1, Some(kv("a/3", 5)))
            ]
        );
    }
}

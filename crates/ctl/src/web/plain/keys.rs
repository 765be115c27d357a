//! Tree, values, search and locks, from ranges.

use super::{Result, after, invalid, needs_service, with_prefix};
use bytes::Bytes;
use client::pb::etcdserverpb::{LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest};
use client::pb::mvccpb::KeyValue;
use client::pb::quorate::console::v1::search_request::Target;
use client::pb::quorate::console::v1::*;
use client::{Client, kv};
use console::{Cursor, Matcher};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Keys per request.
const PAGE: i64 = 200;
/// Time after which an incomplete list of nodes is returned.
const TREE_TIME: Duration = Duration::from_secs(2);
/// Leases that are checked for locks. Each needs a request.
const LEASES_MAX: usize = 2000;

/// Returns the keys of a request, the revision, and whether there are more.
async fn read(client: &Client, request: RangeRequest) -> Result<(Vec<KeyValue>, i64, bool)> {
    let response = client.range(request).await?;
    let kvs = kv::key_values(&response.kvs)?;
    Ok((kvs, response.header.unwrap_or_default().revision, response.more))
}

pub async fn tree(client: &Client, request: TreeRequest) -> Result<TreeResponse> {
    if request.with_bytes {
        return Err(needs_service());
    }
    let TreeRequest {
        prefix, serializable, ..
    } = &request;
    let separator: &[u8] = if request.separator.is_empty() {
        b"/"
    } else {
        &request.separator
    };
    let range = |prefix: &Bytes, start: &Bytes| RangeRequest {
        serializable: *serializable,
        keys_only: true,
        limit: PAGE,
        ..with_prefix(prefix, start)
    };
    let count = async |prefix: &Bytes| {
        let request = RangeRequest {
            count_only: true,
            ..range(prefix, prefix)
        };
        client.range(request).await.map(|response| response.count)
    };
    let mut response = TreeResponse {
        keys: count(prefix).await?,
        cursor: request.cursor.clone(),
        ..Default::default()
    };
    let started = Instant::now();
    loop {
        let (kvs, _, has_more) = read(client, range(prefix, &response.cursor)).await?;
        for kv in kvs {
            let mut parts = kv
                .key
                .get(prefix.len()..)
                .unwrap_or_default()
                .windows(separator.len());
            let end = parts
                .position(|part| part == separator)
                .map(|at| prefix.len() + at + separator.len());
            let name = kv.key.slice(..end.unwrap_or(kv.key.len()));
            match response.nodes.last_mut() {
                Some(last) if last.is_prefix && last.name == name => last.keys += 1,
                _ => response.nodes.push(TreeNode {
                    name,
                    is_prefix: end.is_some(),
                    keys: 1,
                    lease: if end.is_some() { 0 } else { kv.lease },
                    ..Default::default()
                }),
            }
        }
        response.cursor = match response.nodes.last_mut().filter(|_| has_more) {
            None => Bytes::new(),
            Some(last) if last.is_prefix => {
                last.keys = count(&last.name).await?;
                // A zero byte means that no key can follow.
                Some(kv::prefix_end(&last.name))
                    .filter(|end| end[..] != [0])
                    .unwrap_or_default()
            }
            Some(last) => after(&last.name),
        };
        let is_full = response.nodes.len() as i64 >= request.limit || started.elapsed() >= TREE_TIME;
        if response.cursor.is_empty() || is_full {
            return Ok(response);
        }
    }
}

pub async fn value(client: &Client, request: ValueRequest) -> Result<ValueResponse> {
    let request = RangeRequest {
        key: request.key,
        revision: request.revision,
        serializable: request.serializable,
        ..Default::default()
    };
    let mut response = client.range(request).await?;
    let kv = response.kvs.pop();
    let value = kv.as_ref().map(kv::key_value).transpose()?;
    Ok(ValueResponse {
        header: response.header,
        decoded: value.map(|kv| console::decode(&kv.value, None)),
        kv: kv.unwrap_or_default(),
    })
}

/// Returns a response per page of keys, until there are enough matches.
pub fn search(client: Client, request: SearchRequest) -> Result<impl Stream<Item = Result<SearchResponse>>> {
    let matcher = Matcher::new(&request.query, request.regex, request.case_sensitive).map_err(invalid)?;
    let cursor = Cursor::decode(&request.cursor)
        .map_err(invalid)?
        .unwrap_or(Cursor {
            revision: request.revision,
            position: Bytes::new(),
        });
    let first = Some((cursor, 0, request.limit));
    let search = Arc::new((client, request, matcher));
    Ok(stream::try_unfold(first, move |state| {
        let search = Arc::clone(&search);
        async move {
            let Some((cursor, searched, remaining)) = state else {
                return Ok(None);
            };
            let (client, request, matcher) = &*search;
            let range = RangeRequest {
                limit: PAGE,
                revision: cursor.revision,
                keys_only: request.target() == Target::Keys,
                serializable: request.serializable,
                ..with_prefix(&request.prefix, &cursor.position)
            };
            let (kvs, latest, has_more) = read(client, range).await?;
            let next = kvs.last().filter(|_| has_more).map(|last| Cursor {
                revision: if cursor.revision > 0 {
                    cursor.revision
                } else {
                    latest
                },
                position: after(&last.key),
            });
            let response = SearchResponse {
                searched: searched + kvs.len() as i64,
                matches: kvs
                    .into_iter()
                    .filter_map(|kv| check(matcher, request.target(), kv))
                    .collect(),
                cursor: next.as_ref().map(Cursor::encode).unwrap_or_default(),
                ..Default::default()
            };
            let remaining = remaining - response.matches.len() as i64;
            let state = next
                .filter(|_| remaining > 0)
                .map(|next| (next, response.searched, remaining));
            Ok(Some((response, state)))
        }
    }))
}

fn check(matcher: &Matcher, target: Target, mut kv: KeyValue) -> Option<SearchMatch> {
    let value = std::mem::take(&mut kv.value);
    let in_key = matcher.in_key(&kv.key).filter(|_| target != Target::Values);
    let in_value = matcher.in_value(&value).filter(|_| target != Target::Keys);
    (in_key.is_some() || in_value.is_some()).then(|| SearchMatch {
        kv: kv.encode_to_vec().into(),
        value_bytes: value.len() as i64,
        in_key,
        in_value,
    })
}

/// Returns all locks and elections: keys `NAME/LEASE` that are attached to that lease.
pub async fn locks(client: &Client) -> Result<LocksResponse> {
    let leases = client.lease_leases(LeaseLeasesRequest {}).await?.leases;
    if leases.len() > LEASES_MAX {
        return Err(needs_service());
    }
    let ids: Vec<i64> = leases.iter().map(|lease| lease.id).collect();
    let load = |id| client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true });
    let leases: Vec<_> = stream::iter(ids).map(load).buffered(16).try_collect().await?;
    let mut locks: BTreeMap<Bytes, Vec<LockClaim>> = BTreeMap::new();
    for lease in leases {
        let suffix = format!("/{:x}", lease.id);
        for key in lease
            .keys
            .into_iter()
            .filter(|key| key.ends_with(suffix.as_bytes()))
        {
            let name = key.slice(..key.len() - suffix.len());
            let (kvs, ..) = read(
                client,
                RangeRequest {
                    key,
                    ..Default::default()
                },
            )
            .await?;
            for kv in kvs {
                locks.entry(name.clone()).or_default().push(LockClaim {
                    key: kv.key,
                    lease: kv.lease,
                    create_revision: kv.create_revision,
                    value: kv.value,
                });
            }
        }
    }
    let queue = |(name, mut claims): (Bytes, Vec<LockClaim>)| {
        claims.sort_by_key(|claim| claim.create_revision);
        let count = claims.len() as i64;
        LockQueue { name, claims, count }
    };
    Ok(LocksResponse {
        locks: locks.into_iter().map(queue).collect(),
        ..Default::default()
    })
}

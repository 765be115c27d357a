//! History and differences, from a watch that replays old revisions. The changes have no values: the pages load them.

use super::{Result, invalid, with_prefix};
use bytes::Bytes;
use client::pb::etcdserverpb::{RangeRequest, WatchCreateRequest};
use client::pb::mvccpb::event::EventType;
use client::pb::mvccpb::{Event, KeyValue};
use client::pb::quorate::console::v1::*;
use client::{Client, kv};
use console::Cursor;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// Pause after which the watch is asked whether it has sent everything.
const PROGRESS_PAUSE: Duration = Duration::from_millis(100);
/// Revisions in which a history is sought first.
const FIRST_WINDOW: i64 = 200;
/// Watch ID of the response to that question.
const PROGRESS_ID: i64 = -1;

/// Calls `visit` with each version from revision `first` to `last`, and the one before it. A deletion has version 0.
/// Returns the revision at which it began if `first` was compacted, else 0.
async fn replay(
    client: &Client,
    range: &RangeRequest,
    (first, last): (i64, i64),
    mut visit: impl FnMut(KeyValue, Option<KeyValue>),
) -> Result<i64> {
    let watch = |start_revision| {
        client.with_timeout(None).watch(WatchCreateRequest {
            key: range.key.clone(),
            range_end: range.range_end.clone(),
            start_revision,
            prev_kv: true,
            ..Default::default()
        })
    };
    let (mut watcher, mut compacted, mut has_begun) = (watch(first), 0, false);
    // A watch from a future revision gets no progress.
    if first > last {
        return Ok(compacted);
    }
    loop {
        let response = match tokio::time::timeout(PROGRESS_PAUSE, watcher.next()).await {
            Ok(Err(client::Error::WatchEnded(end))) if end.compact_revision > 0 && !has_begun => {
                compacted = end.compact_revision;
                watcher = watch(compacted);
                continue;
            }
            Ok(response) => response?,
            Err(_) => {
                watcher.request_progress().await;
                continue;
            }
        };
        if response.watch_id == PROGRESS_ID && response.header.unwrap_or_default().revision >= last {
            break;
        }
        for event in &response.events {
            let event = kv::event(event)?;
            if event.kv.mod_revision > last {
                return Ok(compacted);
            }
            has_begun = true;
            visit(event.kv, event.prev_kv);
        }
    }
    Ok(compacted)
}

/// Returns the latest revision. Fails if the caller may not read the range, or if `revision` cannot be read.
async fn latest(client: &Client, range: &RangeRequest, revision: i64) -> Result<i64> {
    let request = RangeRequest {
        count_only: true,
        revision,
        ..range.clone()
    };
    Ok(client.range(request).await?.header.unwrap_or_default().revision)
}

fn change(version: KeyValue, before: Option<KeyValue>) -> Change {
    let kind = if version.version == 0 {
        EventType::Delete
    } else {
        EventType::Put
    };
    let encode = |kv: KeyValue| {
        let value = Bytes::new();
        KeyValue { value, ..kv }.encode_to_vec().into()
    };
    Change {
        event: Some(Event {
            r#type: kind as i32,
            kv: encode(version),
            prev_kv: before.map(encode).unwrap_or_default(),
        }),
        decoded: None,
        prev_decoded: None,
    }
}

/// Returns changes, newest first. The position of a cursor is the number of changes before it.
pub async fn history(client: &Client, request: HistoryRequest) -> Result<HistoryResponse> {
    let range = match request.prefix {
        true => with_prefix(&request.key, &request.key),
        false => RangeRequest {
            key: request.key,
            ..Default::default()
        },
    };
    let (revision, skipped) = match Cursor::decode(&request.cursor).map_err(invalid)? {
        Some(Cursor { revision, position }) => (
            revision,
            u32::from_be_bytes(position[..].try_into().map_err(invalid)?) as usize,
        ),
        None => (latest(client, &range, 0).await?, 0),
    };
    let kept = skipped + request.limit.clamp(1, 10_000) as usize;
    // The whole history can be gigabytes, and the latest changes usually fill a response.
    let mut window = FIRST_WINDOW;
    let (changes, has_more, compact_revision) = loop {
        let first = revision.saturating_sub(window).max(1);
        let (mut changes, mut has_more) = (VecDeque::new(), false);
        let compacted = replay(client, &range, (first, revision), |version, before| {
            changes.push_front(change(version, before));
            has_more |= changes.len() > kept;
            changes.truncate(kept);
        });
        let compacted = compacted.await?;
        if has_more || compacted > 0 || first == 1 {
            break (changes, has_more, compacted);
        }
        window = window.saturating_mul(10);
    };
    let position = Bytes::copy_from_slice(&(kept as u32).to_be_bytes());
    Ok(HistoryResponse {
        changes: changes.into_iter().skip(skipped).collect(),
        cursor: match has_more {
            true => Cursor { revision, position }.encode(),
            false => Bytes::new(),
        },
        compact_revision,
        ..Default::default()
    })
}

/// Returns the keys that differ between two revisions.
pub async fn diff(client: &Client, request: DiffRequest) -> Result<DiffResponse> {
    let cursor = Cursor::decode(&request.cursor).map_err(invalid)?;
    let (to, start) = cursor.map_or((request.to_revision, Bytes::new()), |cursor| {
        (cursor.revision, cursor.position)
    });
    let (range, from) = (with_prefix(&request.prefix, &start), request.from_revision.max(1));
    latest(client, &range, to).await?;
    let newest = latest(client, &range, from).await?;
    let to = if to > 0 { to } else { newest };
    // Hashes stand for the values, which can be large. Everything is copied out of the responses.
    let hasher = RandomState::new();
    let summary = |kv: KeyValue| KeyValue {
        key: Bytes::copy_from_slice(&kv.key),
        value: Bytes::copy_from_slice(&hasher.hash_one((&kv.value, kv.lease)).to_be_bytes()),
        ..kv
    };
    let mut versions: BTreeMap<Bytes, [Option<KeyValue>; 2]> = BTreeMap::new();
    let compacted = replay(
        client,
        &range,
        (from.min(to) + 1, from.max(to)),
        |version, before| {
            let version = summary(version);
            let ends = versions
                .entry(version.key.clone())
                .or_insert_with(|| [before.map(summary), None]);
            ends[1] = Some(version).filter(|version| version.version > 0);
        },
    );
    if compacted.await? > 0 {
        return Err(invalid(model::Rejection::Compacted.message()));
    }
    let mut response = DiffResponse::default();
    for (key, [older, newer]) in versions {
        let (before, after) = if from <= to {
            (older, newer)
        } else {
            (newer, older)
        };
        if before.as_ref().map(|kv| &kv.value) == after.as_ref().map(|kv| &kv.value) {
            continue;
        }
        if response.changes.len() as i64 >= request.limit.max(1) {
            response.cursor = Cursor {
                revision: to,
                position: key,
            }
            .encode();
            break;
        }
        let deleted = KeyValue {
            key,
            ..Default::default()
        };
        response.changes.push(change(after.unwrap_or(deleted), before));
    }
    Ok(response)
}

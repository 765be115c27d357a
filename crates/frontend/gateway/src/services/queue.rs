//! The queue behind locks and elections: keys with a common prefix, each attached to a lease, ordered by create
//! revision.
//!
//! Keys and rules are those of Go's `concurrency` package, so clients of both share one queue.

use crate::shared::Shared;
use crate::status::{rejected, status};
use bytes::Bytes;
use futures::future::poll_fn;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use model::pb::etcdserverpb::request_op;
use model::pb::etcdserverpb::response_op;
use model::pb::mvccpb::event::EventType;
use model::pb::mvccpb::{Event, KeyValue};
use model::{LeaseId, Rejection};
use node::Caller;
use prost::Message;
use std::sync::Arc;
use tonic::{Code, Status};

/// TTL in seconds of a lease granted for a caller without one. It is not kept alive.
const LEASE_SECONDS: i64 = 60;

/// A queue, accessed on behalf of one caller.
pub(super) struct WaitQueue {
    pub shared: Arc<Shared>,
    pub caller: Caller,
    /// `name/`, the common prefix of the queue's keys.
    pub prefix: Bytes,
}

/// A caller's key in a queue.
#[derive(Clone, Debug)]
pub(super) struct QueueEntry {
    /// `name/lease`.
    pub key: Bytes,
    /// Create revision of the key. Lower revisions come first.
    pub created: i64,
}

/// Result of [`WaitQueue::join`].
pub(super) struct Joined {
    pub entry: QueueEntry,
    /// Header of the transaction that joined.
    pub header: pb::ResponseHeader,
    /// The caller's key-value pair, if it existed before.
    pub found: Option<KeyValue>,
    /// First key of the queue, if there is one.
    pub first: Option<KeyValue>,
}

/// Converts a status to the one that etcd returns. There, these services call their own server as clients, and most
/// error codes become `Unknown`.
pub(super) fn as_client(status: Status) -> Status {
    match status.code() {
        Code::Cancelled | Code::DeadlineExceeded => status,
        _ => Status::unknown(status.message()),
    }
}

impl WaitQueue {
    pub fn new(shared: Arc<Shared>, caller: Caller, name: &[u8]) -> WaitQueue {
        WaitQueue {
            shared,
            caller,
            prefix: [name, b"/"].concat().into(),
        }
    }

    /// Returns the caller's lease, or grants a new one.
    pub async fn lease(&self, lease: i64) -> Result<LeaseId, Status> {
        if lease != 0 {
            return Ok(LeaseId(lease));
        }
        let request = pb::LeaseGrantRequest {
            ttl: LEASE_SECONDS,
            id: 0,
        };
        let granted = self
            .shared
            .node
            .lease_grant(request, &self.caller)
            .await
            .map_err(status)?;
        Ok(LeaseId(granted.id))
    }

    /// Adds a key at the end of the queue, unless the lease already has one.
    pub async fn join(&self, lease: LeaseId, value: Bytes) -> Result<Joined, Status> {
        let key: Bytes = [&self.prefix[..], format!("{lease}").as_bytes()].concat().into();
        let put = pb::PutRequest {
            key: key.clone(),
            value,
            lease: lease.0,
            ..Default::default()
        };
        let get = pb::RangeRequest {
            key: key.clone(),
            ..Default::default()
        };
        let first = self.first_request();
        let request = pb::TxnRequest {
            compare: vec![created_at(key.clone(), 0)],
            success: vec![op(request_op::Request::RequestPut(put)), range_op(first.clone())],
            failure: vec![range_op(get), range_op(first)],
        };
        let response = self.txn(request).await?;
        let header = response.header.unwrap_or_default();
        let mut responses = response.responses.into_iter().map(kvs);
        let found: Option<KeyValue> = responses
            .next()
            .and_then(|kvs| kvs.into_iter().next())
            .map(decode)
            .transpose()?;
        let first = responses
            .next()
            .and_then(|kvs| kvs.into_iter().next())
            .map(decode)
            .transpose()?;
        let created = found.as_ref().map_or(header.revision, |kv| kv.create_revision);
        Ok(Joined {
            entry: QueueEntry { key, created },
            header,
            found,
            first,
        })
    }

    /// Waits until no earlier key exists. Each caller watches only the key directly before its own, so a deletion wakes
    /// one caller.
    pub async fn wait_until_first(&self, entry: &QueueEntry) -> Result<(), Status> {
        loop {
            let request = pb::RangeRequest {
                key: self.prefix.clone(),
                range_end: prefix_end(&self.prefix),
                limit: 1,
                sort_order: SortOrder::Descend.into(),
                sort_target: SortTarget::Create.into(),
                max_create_revision: entry.created - 1,
                ..Default::default()
            };
            // 0 would mean no bound. No key can be created before revision 2.
            if request.max_create_revision <= 0 {
                return Ok(());
            }
            let response = self.range(request).await?;
            let Some(before) = response.kvs.into_iter().next() else {
                return Ok(());
            };
            let revision = response.header.map_or(0, |header| header.revision);
            self.wait_deleted(decode::<KeyValue>(before)?.key, revision)
                .await?;
        }
    }

    /// Waits until the key has been deleted. Can also return early, so the caller must check again.
    async fn wait_deleted(&self, key: Bytes, from_revision: i64) -> Result<(), Status> {
        let mut events = self.watch(pb::WatchCreateRequest {
            key,
            start_revision: from_revision,
            ..Default::default()
        });
        loop {
            match events.next().await? {
                None => return Ok(()),
                Some((_, events)) => {
                    if events.iter().any(|event| event.r#type() == EventType::Delete) {
                        return Ok(());
                    }
                }
            }
        }
    }

    /// Opens a watch without a client connection.
    pub fn watch(&self, request: pb::WatchCreateRequest) -> Events {
        let (control, responses) = self.shared.node.watch_hub().open(watch::StreamOptions::default());
        control.create(&request);
        Events { responses }
    }

    /// Returns the first key of the queue.
    pub async fn first(&self) -> Result<(pb::ResponseHeader, Option<KeyValue>), Status> {
        let response = self.range(self.first_request()).await?;
        let first = response.kvs.into_iter().next().map(decode).transpose()?;
        Ok((response.header.unwrap_or_default(), first))
    }

    fn first_request(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.prefix.clone(),
            range_end: prefix_end(&self.prefix),
            limit: 1,
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        }
    }

    /// Deletes a key from the queue.
    pub async fn leave(&self, key: Bytes) -> Result<pb::DeleteRangeResponse, Status> {
        let request = pb::DeleteRangeRequest {
            key,
            ..Default::default()
        };
        let response = self
            .shared
            .node
            .propose(model::Request::DeleteRange(request), &self.caller)
            .await;
        match response.map_err(status)? {
            model::Response::DeleteRange(mut response) => {
                self.shared.fill(&mut response.header);
                Ok(response)
            }
            _ => Err(super::kv::unexpected_response()),
        }
    }

    pub async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
        let mut response = self
            .shared
            .node
            .range(request, &self.caller)
            .await
            .map_err(status)?;
        self.shared.fill(&mut response.header);
        Ok(response)
    }

    pub async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        apply::validate::txn(&request, self.shared.options.txn_ops_max).map_err(rejected)?;
        let mut response = self
            .shared
            .node
            .txn(request, &self.caller)
            .await
            .map_err(status)?;
        self.shared.fill(&mut response.header);
        Ok(response)
    }
}

/// Deletes the caller's key when dropped, because a canceled call must not block the queue.
pub(super) struct LeaveOnDrop {
    queue: Arc<WaitQueue>,
    entry: Option<QueueEntry>,
}

impl LeaveOnDrop {
    pub fn new(queue: Arc<WaitQueue>, entry: QueueEntry) -> LeaveOnDrop {
        LeaveOnDrop {
            queue,
            entry: Some(entry),
        }
    }

    /// Keeps the key.
    pub fn keep(mut self) {
        self.entry = None;
    }
}

impl Drop for LeaveOnDrop {
    fn drop(&mut self) {
        let (Some(entry), Ok(runtime)) = (self.entry.take(), tokio::runtime::Handle::try_current()) else {
            return;
        };
        let queue = Arc::clone(&self.queue);
        runtime.spawn(async move {
            let request = pb::TxnRequest {
                compare: vec![created_at(entry.key.clone(), entry.created)],
                success: vec![delete_op(entry.key)],
                failure: Vec::new(),
            };
            // If this fails, the key expires with its lease.
            let _ = queue.txn(request).await;
        });
    }
}

/// Events of an internal watch.
pub(super) struct Events {
    responses: watch::WatchReceiver,
}

impl Events {
    /// Returns the next events and their revision; `None` if the watch was canceled because its start is compacted.
    pub async fn next(&mut self) -> Result<Option<(i64, Vec<Event>)>, Status> {
        loop {
            let Some(response) = poll_fn(|cx| self.responses.poll_next(cx)).await else {
                return Err(rejected(Rejection::Stopped));
            };
            if response.canceled {
                return Ok(None);
            }
            if response.events.is_empty() {
                continue;
            }
            let events = response
                .events
                .into_iter()
                .map(decode)
                .collect::<Result<_, _>>()?;
            let revision = response.header.map_or(0, |header| header.revision);
            return Ok(Some((revision, events)));
        }
    }
}

/// Decodes stored bytes. An error means that the store is corrupt.
pub(super) fn decode<T: Message + Default>(bytes: Bytes) -> Result<T, Status> {
    T::decode(bytes).map_err(|error| Status::unknown(error.to_string()))
}

/// Returns the end of the key range with this prefix, which must end with a slash.
pub(super) fn prefix_end(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end.into()
}

/// Returns a comparison that holds if the key was created at `revision`; 0 if the key does not exist.
pub(super) fn created_at(key: Bytes, revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        key,
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(super) fn op(request: request_op::Request) -> pb::RequestOp {
    pb::RequestOp {
        request: Some(request),
    }
}

pub(super) fn delete_op(key: Bytes) -> pb::RequestOp {
    op(request_op::Request::RequestDeleteRange(pb::DeleteRangeRequest {
        key,
        ..Default::default()
    }))
}

fn range_op(request: pb::RangeRequest) -> pb::RequestOp {
    op(request_op::Request::RequestRange(request))
}

fn kvs(response: pb::ResponseOp) -> Vec<Bytes> {
    match response.response {
        Some(response_op::Response::ResponseRange(response)) => response.kvs,
        _ => Vec::new(),
    }
}

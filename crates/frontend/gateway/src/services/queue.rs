//! Waiting in the queue of a lock or an election. [`lease::lock`] has the rules.

use crate::shared::Shared;
use crate::status::{rejected, status};
use crate::transport::refusal::is_refusal;
use bytes::Bytes;
use futures::future::poll_fn;
use lease::lock::{self, Entry, Joined, Malformed, Queue};
use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::event::EventType;
use model::pb::mvccpb::{Event, KeyValue};
use model::{LeaseId, Rejection};
use node::Caller;
use prost::Message;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tonic::{Code, Request, Status};
use watch::Delivery;

/// TTL in seconds of a lease granted for a caller without one. It is not kept alive.
const LEASE_SECONDS: i64 = 60;

/// A queue, accessed on behalf of one caller.
pub(super) struct WaitQueue {
    pub shared: Arc<Shared>,
    caller: Caller,
    /// A request has succeeded with the credentials of the call.
    is_admitted: AtomicBool,
    pub rules: Queue,
}

/// Converts a status to the one that etcd returns. There, these services call their own server as clients, and most
/// error codes become `Unknown`.
pub(super) fn as_client(status: Status) -> Status {
    match status.code() {
        Code::Cancelled | Code::DeadlineExceeded => status,
        _ => Status::unknown(status.message()),
    }
}

/// Returns the caller of a request. A refusal stays one, because no step has been taken yet.
pub(super) async fn caller<T>(shared: &Shared, request: &Request<T>) -> Result<Caller, Status> {
    shared
        .caller(request)
        .await
        .map_err(|status| match is_refusal(&status) {
            true => status,
            false => as_client(status),
        })
}

impl WaitQueue {
    pub fn new(shared: Arc<Shared>, caller: Caller, name: &[u8]) -> WaitQueue {
        WaitQueue {
            shared,
            caller,
            is_admitted: AtomicBool::new(false),
            rules: Queue::new(name),
        }
    }

    /// Runs a request for the caller. A call that waits outlives its token, so after the first request only the current
    /// permissions of the user count.
    async fn on_behalf<T, F>(&self, request: impl Fn(Caller) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, node::Error>>,
    {
        let is_admitted = self.is_admitted.load(Ordering::Relaxed);
        let current = || self.shared.node.auth().revision();
        loop {
            let mut caller = self.caller.clone();
            if is_admitted {
                caller.auth_revision = current();
            }
            let used = caller.auth_revision;
            match request(caller).await {
                // Users or roles changed while the request ran. It had no effect.
                Err(node::Error::Rejected(Rejection::AuthOldRevision)) if is_admitted && current() > used => {
                }
                result => {
                    self.is_admitted.fetch_or(result.is_ok(), Ordering::Relaxed);
                    return result.map_err(status);
                }
            }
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

    /// Adds a key at the end of the queue, unless the lease already has one. Also returns the header of the transaction.
    pub async fn join(
        &self,
        lease: LeaseId,
        value: Bytes,
    ) -> Result<(Joined, Option<pb::ResponseHeader>), Status> {
        let response = self.txn(self.rules.join(lease, value)).await?;
        let joined = self.rules.joined(lease, &response).map_err(malformed)?;
        Ok((joined, response.header))
    }

    /// Waits until no earlier key exists.
    pub async fn wait_until_first(&self, entry: &Entry) -> Result<(), Status> {
        while let Some(request) = self.rules.predecessor(entry) {
            let (header, Some(predecessor)) = self.find(request).await? else {
                break;
            };
            self.wait_deleted(predecessor.key, header.revision).await?;
        }
        Ok(())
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
        self.find(self.rules.first()).await
    }

    async fn find(
        &self,
        request: pb::RangeRequest,
    ) -> Result<(pb::ResponseHeader, Option<KeyValue>), Status> {
        let response = self.range(request).await?;
        let found = lock::found(&response).map_err(malformed)?;
        Ok((response.header.unwrap_or_default(), found))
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
        let (node, request) = (&self.shared.node, &request);
        let mut response = self
            .on_behalf(|caller| async move { node.range(request.clone(), &caller).await })
            .await?;
        self.shared.fill(&mut response.header);
        Ok(response)
    }

    pub async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        apply::validate::txn(&request, self.shared.options.txn_ops_max).map_err(rejected)?;
        let (node, request) = (&self.shared.node, &request);
        let mut response = self
            .on_behalf(|caller| async move { node.txn(request.clone(), &caller).await })
            .await?;
        self.shared.fill(&mut response.header);
        Ok(response)
    }
}

/// Deletes the caller's key when dropped, because a canceled call must not block the queue.
pub(super) struct LeaveOnDrop {
    queue: Arc<WaitQueue>,
    entry: Option<Entry>,
}

impl LeaveOnDrop {
    pub fn new(queue: Arc<WaitQueue>, entry: Entry) -> LeaveOnDrop {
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
            // If this fails, the key expires with its lease.
            let _ = queue.txn(entry.leave()).await;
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
            let response = match poll_fn(|cx| self.responses.poll_delivery(cx)).await {
                Some(Delivery::Ready(response)) => response.into_message(),
                Some(Delivery::Stored(mut stored)) => {
                    let read = move || {
                        Ok(pb::WatchResponse {
                            events: stored.read(usize::MAX)?,
                            ..stored.message
                        })
                    };
                    super::watch_memory::read_stored(read).await?
                }
                // This queue is not charged.
                Some(Delivery::NeedsMemory(_)) => continue,
                None => return Err(rejected(Rejection::Stopped)),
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

pub(super) fn malformed(error: Malformed) -> Status {
    Status::unknown(error.to_string())
}

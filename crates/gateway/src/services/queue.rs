//! Waiting in the queue of a lock or an election. [`lease::lock`] has the rules.

use super::queue_events::Events;
use crate::shared::Shared;
use crate::shared::caller::{Credentials, stream_principal};
use crate::status::{rejected, status};
use crate::transport::refusal::is_refusal;
use admission::memory::ConnectionMemory;
use bytes::Bytes;
use lease::lock::{self, Malformed, Queue};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::watch_create_request::FilterType;
use model::pb::mvccpb::KeyValue;
use model::{LeaseId, Rejection};
use mvcc::ReadMemory;
use node::Caller;
use prost::Message;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tonic::{Code, Request, Status};

/// TTL in seconds of a lease granted for a caller without one. It is not kept alive.
const LEASE_SECONDS: i64 = 60;

/// A queue, accessed on behalf of one caller.
pub(super) struct WaitQueue {
    pub(crate) shared: Arc<Shared>,
    credentials: Credentials,
    caller: Caller,
    memory: Option<Arc<ConnectionMemory>>,
    /// A request has succeeded with the credentials of the call.
    is_admitted: AtomicBool,
    pub(crate) rules: Queue,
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
async fn caller<T>(shared: &Shared, request: &Request<T>) -> Result<Caller, Status> {
    shared
        .caller(request)
        .await
        .map_err(|status| match is_refusal(&status) {
            true => status,
            false => as_client(status),
        })
}

impl WaitQueue {
    pub(crate) async fn open<T>(
        shared: &Arc<Shared>,
        request: &Request<T>,
        name: &[u8],
    ) -> Result<Arc<WaitQueue>, Status> {
        Ok(Arc::new(WaitQueue {
            shared: Arc::clone(shared),
            credentials: Credentials::of(request),
            caller: caller(shared, request).await?,
            memory: request.extensions().get().cloned(),
            is_admitted: AtomicBool::new(false),
            rules: Queue::new(name),
        }))
    }

    /// Runs a request for the caller. A call that waits outlives its token, so after the first request only the current
    /// permissions of the user count.
    async fn on_behalf<T, F>(
        &self,
        memory: Option<Arc<dyn ReadMemory>>,
        request: impl Fn(Caller) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, node::Error>>,
    {
        let is_admitted = self.is_admitted.load(Ordering::Relaxed);
        let current = || self.shared.node.auth().revision();
        loop {
            let mut caller = self.caller.clone();
            caller.memory = memory.clone();
            if is_admitted {
                let auth = self.shared.node.auth();
                caller.auth_revision = stream_principal(&auth, &self.caller)?.revision;
            }
            let used = caller.auth_revision;
            match request(caller).await {
                // The password changed while the request ran. It had no effect.
                Err(node::Error::Rejected(Rejection::AuthOldRevision)) if is_admitted && current() > used => {
                }
                result => {
                    self.is_admitted.fetch_or(result.is_ok(), Ordering::Relaxed);
                    return result.map_err(status);
                }
            }
        }
    }

    /// Fails if the caller's password has changed. Requests do not check that, because a call must still leave the queue.
    pub(super) fn check_password(&self) -> Result<(), Status> {
        self.shared
            .check_password(&self.shared.node.auth(), &self.credentials, &self.caller)
    }

    /// Returns the caller's lease, or grants a new one.
    pub(crate) async fn lease(&self, lease: i64) -> Result<LeaseId, Status> {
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
            .leases()
            .grant(request, &self.caller)
            .await
            .map_err(status)?;
        Ok(LeaseId(granted.id))
    }

    /// Waits until the key has been deleted. Can also return early, so the caller must check again.
    pub(super) async fn wait_deleted(&self, key: Bytes, from_revision: i64) -> Result<(), Status> {
        let request = pb::WatchCreateRequest {
            key,
            start_revision: from_revision,
            filters: vec![FilterType::Noput.into()],
            ..Default::default()
        };
        // A deletion has no value, so passing a lock on need not wait for memory.
        let mut deletions = Events::open(self.shared.node.watch_hub(), &request, None);
        tokio::select! {
            deleted = deletions.next() => deleted.map(drop),
            _ = self.shared.password_changed(&self.credentials, &self.caller) => Ok(()),
        }
    }

    /// Opens a watch whose events are charged to the caller.
    pub(crate) fn watch(&self, request: pb::WatchCreateRequest) -> Events {
        Events::open(self.shared.node.watch_hub(), &request, self.memory.clone())
    }

    /// Returns the first key of the queue.
    pub(crate) async fn first(&self) -> Result<(pb::ResponseHeader, Option<KeyValue>), Status> {
        let response = self.range(self.rules.first()).await?;
        let found = lock::found(&response).map_err(malformed)?;
        Ok((response.header.unwrap_or_default(), found))
    }

    /// Deletes a key from the queue.
    pub(crate) async fn leave(&self, key: Bytes) -> Result<pb::DeleteRangeResponse, Status> {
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

    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
        let (node, request) = (&self.shared.node, &request);
        let read = |meter: Option<Arc<dyn ReadMemory>>| {
            self.on_behalf(meter, move |caller| async move {
                node.keys().range(request.clone(), &caller).await
            })
        };
        let mut response = match &self.memory {
            Some(memory) => memory.read_in_turn(|meter| read(Some(meter))).await?,
            None => read(None).await?,
        };
        self.shared.fill(&mut response.header);
        Ok(response)
    }

    pub(crate) async fn txn(&self, request: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        state_machine::validate::txn(&request, self.shared.options.txn_ops_max).map_err(rejected)?;
        let (node, request) = (&self.shared.node, &request);
        let meter = self.memory.as_ref().map(ConnectionMemory::meter);
        let mut response = self
            .on_behalf(meter, |caller| async move {
                node.keys().txn(request.clone(), &caller).await
            })
            .await?;
        self.shared.fill(&mut response.header);
        Ok(response)
    }
}

/// Decodes stored bytes. An error means that the store is corrupt.
pub(super) fn decode<T: Message + Default>(bytes: Bytes) -> Result<T, Status> {
    T::decode(bytes).map_err(|error| Status::unknown(error.to_string()))
}

pub(super) fn malformed(error: Malformed) -> Status {
    Status::unknown(error.to_string())
}

//! A client with blocking calls, for the crate `restore-prefix`.

use client::Client;
use client::pb::etcdserverpb::{
    HashKvRequest, LeaseTimeToLiveRequest, RangeRequest, RangeResponse, StatusRequest, TxnRequest,
};
use model::Rejection;
use restore_prefix::{CallError, Cluster};
use tokio::runtime::Handle;

/// A cluster behind blocking calls.
#[derive(Clone)]
pub struct BlockingClient {
    pub(crate) client: Client,
    runtime: Handle,
}

impl BlockingClient {
    /// Wraps a client. Another thread must drive `runtime`.
    pub fn new(client: Client, runtime: Handle) -> BlockingClient {
        BlockingClient { client, runtime }
    }

    fn call<T>(&self, call: impl Future<Output = client::Result<T>>) -> Result<T, CallError> {
        self.runtime.block_on(call).map_err(|error| {
            let certain = [
                Rejection::Compacted,
                Rejection::LeaseNotFound,
                Rejection::PermissionDenied,
                Rejection::TooManyOps,
                Rejection::RequestTooLarge,
                Rejection::ResponseTooLarge,
            ];
            let rejection = certain.into_iter().find(|rejection| error.is(*rejection));
            rejection.map_or_else(|| CallError::Failed(error.to_string()), CallError::Rejected)
        })
    }
}

impl Cluster for BlockingClient {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let can_shrink = request.limit > 1;
        match self.call(self.client.range(request)) {
            // tonic's words for a response above the client's own limit.
            Err(CallError::Failed(text)) if can_shrink && text.contains("message length too large") => {
                Err(CallError::Rejected(Rejection::ResponseTooLarge))
            }
            result => result,
        }
    }

    fn txn(&mut self, request: TxnRequest) -> Result<bool, CallError> {
        match self.call(self.client.txn(request)) {
            // gRPC's words for a request that is far above the server's limit.
            Err(CallError::Failed(text)) if text.contains("received message larger than max") => {
                Err(CallError::Rejected(Rejection::RequestTooLarge))
            }
            result => Ok(result?.succeeded),
        }
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        Ok(self.call(self.client.lease_time_to_live(request))?.ttl >= 0)
    }

    fn free_bytes(&mut self) -> Option<u64> {
        restore_prefix::free_bytes(&self.call(self.client.status(StatusRequest {})).ok()?)
    }

    /// Asks for a hash, which only `root` may do while authentication is enabled. etcd answers that without its log, unlike
    /// any question about users, and a future revision spares it the work.
    fn permits_everything(&mut self) -> bool {
        let hash = self.client.hash_kv(HashKvRequest { revision: i64::MAX });
        self.runtime
            .block_on(hash)
            .is_err_and(|error| error.is(Rejection::FutureRevision))
    }
}

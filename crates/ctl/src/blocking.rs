//! A client with blocking calls, for the module `import::prefix`.

use crate::exit::Failure;
use crate::replay::Replay;
use bytes::Bytes;
use import::prefix::{CallError, Cluster, EventVisitor, History, Kv, Revisions};
use model::{Code, KeyRange, Rejection, sentences};
use prost::Message;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{
    HashKvRequest, LeaseTimeToLiveRequest, RangeRequest, RangeResponse, StatusRequest, TxnRequest,
};
use rpc_client::pb::mvccpb::KeyValue;
use rpc_client::pb::quorate::attribution::v1::{DescribeChangeRequest, DescribeChangeResponse};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::runtime::Handle;

/// A cluster behind blocking calls.
#[derive(Clone)]
pub struct BlockingClient {
    pub(crate) client: Client,
    runtime: Handle,
    /// Shared with clones.
    last_error: Arc<Mutex<Option<rpc_client::Error>>>,
}

impl BlockingClient {
    /// Wraps a client. Another thread must drive `runtime`.
    pub fn new(client: Client, runtime: Handle) -> BlockingClient {
        BlockingClient {
            client,
            runtime,
            last_error: Arc::default(),
        }
    }

    /// Returns the commands that undo `revisions`, whose keys are under `prefixes`. `program` selects the cluster.
    pub fn undo_commands(&self, program: &str, revisions: &Revisions, prefixes: &[Bytes]) -> String {
        let commands = crate::undo::commands(&self.client, program, revisions, prefixes);
        self.runtime.block_on(commands)
    }

    /// Adds the error of the last failed call to a failure that quotes it. [`CallError`] keeps only its text.
    pub(crate) fn add_cause(&self, failure: Failure) -> Failure {
        match self
            .last_error
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
        {
            Some(error) if failure.cause().is_none() && failure.message().contains(&error.to_string()) => {
                failure.because(error)
            }
            _ => failure,
        }
    }

    fn call<T>(&self, call: impl Future<Output = rpc_client::Result<T>>) -> Result<T, CallError> {
        self.runtime.block_on(call).map_err(|error| self.convert(error))
    }

    fn convert(&self, error: rpc_client::Error) -> CallError {
        let certain = [
            Rejection::Compacted,
            Rejection::FutureRevision,
            Rejection::PermissionDenied,
            Rejection::TooManyOps,
            Rejection::RequestTooLarge,
            Rejection::ResponseTooLarge,
        ];
        let rejection = certain.into_iter().find(|rejection| error.is(*rejection));
        let converted = rejection.map_or_else(|| CallError::Failed(error.to_string()), CallError::Rejected);
        *self.last_error.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
        converted
    }
}

impl Cluster for BlockingClient {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let can_shrink = request.limit > 1;
        self.runtime
            .block_on(self.client.range(request))
            .map_err(|error| match error {
                // The client's own limit. A rate limit of the server is ResourceExhausted, and etcd's rejections have known texts.
                rpc_client::Error::Rejected { code, .. }
                    if can_shrink
                        && code as i32 == Code::OutOfRange as i32
                        && error.rejection().is_none() =>
                {
                    CallError::Rejected(Rejection::ResponseTooLarge)
                }
                _ => self.convert(error),
            })
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        match self.runtime.block_on(self.client.txn(request)) {
            Ok(response) => Ok((response.succeeded).then(|| crate::context::revision(&response.header))),
            // A request far above the server's limit. An exceeded quota has the same code.
            Err(rpc_client::Error::Rejected { message, .. })
                if sentences::reports_oversized_message(&message) =>
            {
                Err(CallError::Rejected(Rejection::RequestTooLarge))
            }
            Err(error) => Err(self.convert(error)),
        }
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        Ok(self.call(self.client.lease_time_to_live(request))?.ttl >= 0)
    }

    fn free_bytes(&mut self) -> Option<u64> {
        import::prefix::free_bytes(&self.call(self.client.status(StatusRequest {})).ok()?)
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

impl History for BlockingClient {
    fn describe(&mut self, revision: i64) -> Result<Option<DescribeChangeResponse>, CallError> {
        let call = self.client.describe_change(DescribeChangeRequest { revision });
        match self.runtime.block_on(call) {
            Err(error) if error.is_unimplemented() => Ok(None),
            result => result.map(Some).map_err(|error| self.convert(error)),
        }
    }

    fn events(
        &mut self,
        range: &KeyRange,
        revisions: &Revisions,
        visit: &mut EventVisitor<'_>,
    ) -> Result<io::Result<()>, CallError> {
        let Some((first, last)) = revisions.bounds().map(|bounds| bounds.into_inner()) else {
            return Ok(Ok(()));
        };
        let convert = |kv: KeyValue| Kv::decode(kv.encode_to_vec().into()).map_err(io::Error::other);
        let replay = async {
            // From the revision before, so that the watch fails if the previous versions are compacted.
            let mut replay = Replay::begin(&self.client, range, (first - 1).max(1)..=last, true).await?;
            while let Some(event) = replay.event().await? {
                let before = event.prev_kv.map(convert).transpose();
                if let Err(error) = before.and_then(|before| visit(before, convert(event.kv)?)) {
                    return Ok(Err(error));
                }
            }
            Ok(Ok(()))
        };
        self.runtime.block_on(replay).map_err(|error| match error {
            rpc_client::Error::WatchEnded(end) if end.compact_revision > 0 => {
                CallError::Rejected(Rejection::Compacted)
            }
            error => self.convert(error),
        })
    }
}

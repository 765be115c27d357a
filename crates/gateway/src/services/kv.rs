//! Key-value service.

use super::{range_stream, rehearsal};
use crate::messages::grpc_body::GrpcBody;
use crate::messages::responses::Responses;
use crate::messages::{chunked, unary};
use crate::shared::Shared;
use crate::shared::quorum_loss::single_proposal_status;
use crate::status::rejected;
use admission::client_identity::ClientIdentity;
use admission::memory::ConnectionMemory;
use api::etcdserverpb::kv_server;
use api::outcome::Outcome;
use futures::StreamExt;
use model::Rejection;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::range_request::SortTarget;
use mvcc::ReadMemory;
use node::Caller;
use node::attribution::Usage;
use prost::Message;
use state_machine::{txn, validate};
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Kv(pub Arc<Shared>);

impl Kv {
    /// Handles a Range without decoding the key-value pairs that it reads.
    pub(crate) async fn handle_range(
        &self,
        request: Request<pb::RangeRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        let shared = &*self.0;
        let request = &request;
        let read = |meter: Arc<dyn ReadMemory>| async move {
            let mut caller = self.admit_range(request).await?;
            caller.memory = Some(meter);
            let response = shared
                .node
                .keys()
                .range_wire(request.get_ref().clone(), &caller)
                .await;
            response.map_err(|error| shared.quorum_loss.read_status(error))
        };
        match memory.read_in_turn(read).await {
            Ok(response) => {
                let mut header = Some(pb::ResponseHeader {
                    revision: response.revision.0,
                    ..Default::default()
                });
                shared.fill(&mut header);
                let before = pb::RangeResponse {
                    header,
                    ..Default::default()
                };
                let after = pb::RangeResponse {
                    more: response.more,
                    count: response.count,
                    ..Default::default()
                };
                unary::write_with_encoded_fields(&before, response.kvs, &after)
            }
            Err(status) => unary::error_response(status),
        }
    }

    /// Handles a put. The previous value is charged to `memory`.
    pub(crate) async fn handle_put(
        &self,
        request: Request<pb::PutRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        let meter = request.get_ref().prev_kv.then(|| memory.meter());
        unary::write(self.run_put(request, meter).await)
    }

    /// Handles a delete. The previous values are charged to `memory`.
    pub(crate) async fn handle_delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        let meter = request.get_ref().prev_kv.then(|| memory.meter());
        chunked::write(self.run_delete_range(request, meter).await)
    }

    /// Handles a transaction. The values in its response are charged to `memory` while they are read.
    pub(crate) async fn handle_txn(
        &self,
        request: Request<pb::TxnRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        if !txn::is_read_only(request.get_ref()) {
            let meter = txn_returns_values(request.get_ref()).then(|| memory.meter());
            return chunked::write(self.run_txn(request, meter).await);
        }
        let (metadata, extensions, txn) = request.into_parts();
        let read = |meter: Arc<dyn ReadMemory>| {
            self.run_txn(
                Request::from_parts(metadata.clone(), extensions.clone(), txn.clone()),
                Some(meter),
            )
        };
        let mut response = chunked::write(memory.read_in_turn(read).await);
        response.extensions_mut().insert(Outcome::NotApplied);
        response
    }

    async fn run_put(
        &self,
        request: Request<pb::PutRequest>,
        memory: Option<Arc<dyn ReadMemory>>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let shared = &*self.0;
        validate::put(request.get_ref()).map_err(rejected)?;
        let mut caller = shared.caller(&request).await?;
        caller.memory = memory;
        let request = model::Request::Put(request.into_inner());
        match shared
            .node
            .propose(request, &caller)
            .await
            .map_err(single_proposal_status)?
        {
            model::Response::Put(mut response) => {
                shared.fill(&mut response.header);
                Ok(Response::new(response))
            }
            _ => Err(unexpected_response()),
        }
    }

    async fn run_delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
        memory: Option<Arc<dyn ReadMemory>>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let shared = &*self.0;
        validate::delete_range(request.get_ref()).map_err(rejected)?;
        let mut caller = shared.caller(&request).await?;
        caller.memory = memory;
        let request = model::Request::DeleteRange(request.into_inner());
        match shared
            .node
            .propose(request, &caller)
            .await
            .map_err(single_proposal_status)?
        {
            model::Response::DeleteRange(mut response) => {
                shared.fill(&mut response.header);
                Ok(Response::new(response))
            }
            _ => Err(unexpected_response()),
        }
    }

    async fn run_txn(
        &self,
        request: Request<pb::TxnRequest>,
        memory: Option<Arc<dyn ReadMemory>>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let shared = &*self.0;
        validate::txn(request.get_ref(), shared.options.txn_ops_max).map_err(rejected)?;
        if !txn::is_serializable(request.get_ref()) {
            shared.quorum_loss.check()?;
        }
        let mut caller = shared.caller(&request).await?;
        if let Some(answer) = rehearsal::answer(shared, request.get_ref(), &caller) {
            answer.map_err(crate::status::status)?;
            return Ok(Response::new(pb::TxnResponse {
                header: Some(shared.header()),
                succeeded: true,
                responses: Vec::new(),
            }));
        }
        caller.memory = memory;
        let mut response = shared
            .node
            .keys()
            .txn(request.into_inner(), &caller)
            .await
            .map_err(single_proposal_status)?;
        shared.fill(&mut response.header);
        Ok(Response::new(response))
    }

    /// Runs the checks that precede reading a range.
    async fn admit_range(&self, request: &Request<pb::RangeRequest>) -> Result<Caller, Status> {
        self.0.check_range(request.get_ref())?;
        self.0.caller(request).await
    }
}

/// Returns a function that counts the responses of a range stream as the load of one request.
fn chunk_counter(
    shared: &Arc<Shared>,
    request: &Request<pb::RangeRequest>,
    caller: &Caller,
) -> impl FnMut(&Result<pb::RangeStreamResponse, Status>) + use<> {
    let client = request.extensions().get::<Arc<ClientIdentity>>().cloned();
    let (shared, user, key) = (
        Arc::clone(shared),
        caller.username.clone(),
        request.get_ref().key.clone(),
    );
    let mut requests = 1;
    move |chunk| {
        if let (Some(client), Ok(chunk)) = (&client, chunk) {
            let usage = Usage {
                requests: std::mem::take(&mut requests),
                read_bytes: chunk.encoded_len() as u64,
                ..Usage::default()
            };
            shared.load.count(client, &user, &key, usage);
        }
    }
}

impl Shared {
    /// Runs the checks of a range that need no caller.
    pub(crate) fn check_range(&self, request: &pb::RangeRequest) -> Result<(), Status> {
        if !request.serializable && !self.node.is_voter_or_replica() {
            return Err(rejected(Rejection::NotSupportedForLearner));
        }
        validate::range(request).map_err(rejected)?;
        match request.serializable {
            true => Ok(()),
            false => self.quorum_loss.check(),
        }
    }
}

/// Returns whether the response to a range has at most one key. It is small, and encoded as a whole.
pub(crate) fn reads_one_key(request: &pb::RangeRequest) -> bool {
    request.range_end.is_empty() || request.count_only
}

/// Returns the error for a response of the wrong type. This can only be caused by a bug in this program.
pub(crate) fn unexpected_response() -> Status {
    Status::internal("internal error: response type does not match request")
}

/// Returns whether the response to a write can contain values.
pub(crate) fn returns_values(request: &model::Request) -> bool {
    match request {
        model::Request::Put(put) => put.prev_kv,
        model::Request::DeleteRange(delete) => delete.prev_kv,
        model::Request::Txn(txn) => txn_returns_values(txn),
        _ => false,
    }
}

/// Returns whether the response to a write can have so many values that it must be encoded in chunks.
pub(crate) fn returns_many_values(request: &model::Request) -> bool {
    const OPERATIONS_MAX: usize = 8;
    let is_long = |branch: &[pb::RequestOp]| {
        let is_nested =
            |op: &pb::RequestOp| matches!(op.request, Some(pb::request_op::Request::RequestTxn(_)));
        branch.len() > OPERATIONS_MAX || branch.iter().any(is_nested)
    };
    match request {
        model::Request::DeleteRange(delete) => delete.prev_kv && !delete.range_end.is_empty(),
        model::Request::Txn(txn) => {
            (is_long(&txn.success) || is_long(&txn.failure)) && txn_returns_values(txn)
        }
        _ => false,
    }
}

fn txn_returns_values(request: &pb::TxnRequest) -> bool {
    use pb::request_op::Request as Op;
    let mut operations = request.success.iter().chain(&request.failure);
    operations.any(|op| match &op.request {
        Some(Op::RequestRange(range)) => !range.count_only,
        Some(Op::RequestPut(put)) => put.prev_kv,
        Some(Op::RequestDeleteRange(delete)) => delete.prev_kv,
        Some(Op::RequestTxn(nested)) => txn_returns_values(nested),
        None => false,
    })
}

#[async_trait]
impl kv_server::Kv for Kv {
    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        let caller = self.admit_range(&request).await?;
        let shared = &*self.0;
        let mut response = shared
            .node
            .keys()
            .range(request.into_inner(), &caller)
            .await
            .map_err(|error| self.0.quorum_loss.read_status(error))?;
        shared.fill(&mut response.header);
        Ok(Response::new(response))
    }

    type RangeStreamStream = Responses<pb::RangeStreamResponse>;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let shared = &self.0;
        validate::range_stream(request.get_ref()).map_err(rejected)?;
        if !request.get_ref().serializable {
            shared.quorum_loss.check()?;
        }
        let mut caller = shared.caller(&request).await?;
        let memory = request.extensions().get::<Arc<ConnectionMemory>>().cloned();
        let count = chunk_counter(shared, &request, &caller);
        let request = request.into_inner();
        // Unless sorted by key, the whole range must be read before the first response.
        if request.sort_target() != SortTarget::Key && !request.count_only {
            caller.memory = memory.map(|memory| memory.meter());
            let mut response = shared
                .node
                .keys()
                .range(request, &caller)
                .await
                .map_err(|error| self.0.quorum_loss.read_status(error))?;
            shared.fill(&mut response.header);
            // The range stays charged until the stream ends.
            let chunks = range_stream::split(shared, response).inspect(move |_| {
                let _charged = &caller;
            });
            return Ok(Response::new(Box::pin(chunks.inspect(count))));
        }
        let view = shared
            .node
            .keys()
            .range_view(&request, &caller)
            .await
            .map_err(single_proposal_status)?;
        let chunks = range_stream::chunks(Arc::clone(shared), &view, request);
        Ok(Response::new(Box::pin(chunks.inspect(count))))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        self.run_put(request, None).await
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        self.run_delete_range(request, None).await
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> Result<Response<pb::TxnResponse>, Status> {
        self.run_txn(request, None).await
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let shared = &*self.0;
        let caller = shared.caller(&request).await?;
        let mut response = shared
            .node
            .keys()
            .compact(request.into_inner(), &caller)
            .await
            .map_err(single_proposal_status)?;
        shared.fill(&mut response.header);
        Ok(Response::new(response))
    }
}

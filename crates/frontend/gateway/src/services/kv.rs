//! Key-value service.

use super::range_stream;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::responses::Responses;
use crate::messages::unary;
use crate::quorum_loss::single_proposal_status;
use crate::shared::Shared;
use crate::status::rejected;
use admission::memory::ConnectionMemory;
use api::etcdserverpb::kv_server::{self, Kv as _};
use apply::{txn, validate};
use model::Rejection;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::range_request::SortTarget;
use mvcc::ReadMemory;
use node::Caller;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Kv(pub Arc<Shared>);

impl Kv {
    /// Handles a Range without decoding the key-value pairs that it reads.
    pub async fn handle_range(
        &self,
        request: Request<pb::RangeRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        if reads_one_key(request.get_ref()) {
            return unary::write(self.range(request).await);
        }
        let shared = &*self.0;
        let response = async {
            let mut caller = self.admit_range(&request).await?;
            caller.memory = Some(Arc::new(memory.charge(0)?));
            let request = request.into_inner();
            shared
                .node
                .range_wire(request, &caller)
                .await
                .map_err(single_proposal_status)
        };
        match response.await {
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

    /// Handles a transaction. Its ranges are charged to `memory` while they are read.
    pub async fn handle_txn(
        &self,
        request: Request<pb::TxnRequest>,
        memory: &Arc<ConnectionMemory>,
    ) -> http::Response<GrpcBody> {
        let charge = match reads_ranges(request.get_ref()) {
            true => memory
                .charge(0)
                .map(|charge| Some(Arc::new(charge) as Arc<dyn ReadMemory>)),
            false => Ok(None),
        };
        match charge {
            Ok(charge) => unary::write(self.run_txn(request, charge).await),
            Err(status) => unary::error_response(status),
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
        caller.memory = memory;
        let mut response = shared
            .node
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

impl Shared {
    /// Runs the checks of a range that need no caller.
    pub fn check_range(&self, request: &pb::RangeRequest) -> Result<(), Status> {
        if !request.serializable && self.node.is_learner() {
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

/// Returns whether a transaction can read more than single keys.
fn reads_ranges(request: &pb::TxnRequest) -> bool {
    use pb::request_op::Request as Op;
    request
        .success
        .iter()
        .chain(&request.failure)
        .any(|op| match &op.request {
            Some(Op::RequestRange(range)) => !range.range_end.is_empty(),
            Some(Op::RequestTxn(nested)) => reads_ranges(nested),
            _ => false,
        })
}

#[async_trait]
impl kv_server::Kv for Kv {
    async fn range(&self, request: Request<pb::RangeRequest>) -> Result<Response<pb::RangeResponse>, Status> {
        let caller = self.admit_range(&request).await?;
        let shared = &*self.0;
        let mut response = shared
            .node
            .range(request.into_inner(), &caller)
            .await
            .map_err(single_proposal_status)?;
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
        let caller = shared.caller(&request).await?;
        let request = request.into_inner();
        // Unless sorted by key, the whole range must be read before the first response.
        if request.sort_target() != SortTarget::Key && !request.count_only {
            let mut response = shared
                .node
                .range(request, &caller)
                .await
                .map_err(single_proposal_status)?;
            shared.fill(&mut response.header);
            return Ok(Response::new(range_stream::split(shared, response)));
        }
        let view = shared
            .node
            .range_view(&request, &caller)
            .await
            .map_err(single_proposal_status)?;
        Ok(Response::new(range_stream::chunks(
            Arc::clone(shared),
            view,
            request,
        )?))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> Result<Response<pb::PutResponse>, Status> {
        let shared = &*self.0;
        validate::put(request.get_ref()).map_err(rejected)?;
        let caller = shared.caller(&request).await?;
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

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let shared = &*self.0;
        validate::delete_range(request.get_ref()).map_err(rejected)?;
        let caller = shared.caller(&request).await?;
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
            .compact(request.into_inner(), &caller)
            .await
            .map_err(single_proposal_status)?;
        shared.fill(&mut response.header);
        Ok(Response::new(response))
    }
}

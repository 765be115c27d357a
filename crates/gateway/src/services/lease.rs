//! Lease service.

use super::keep_alives::KeepAlives;
use super::lists;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::request_body::RequestBody;
use crate::messages::responses::Responses;
use crate::messages::small_codec::SmallCodec;
use crate::shared::Shared;
use crate::shared::attribution::{attribute_to, lease_client};
use crate::shared::quorum_loss::single_proposal_status;
use crate::status::status;
use api::etcdserverpb::lease_server;
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming, async_trait};

pub(crate) struct Lease(pub Arc<Shared>);

impl Lease {
    pub(super) async fn handle_keep_alive(
        self: Arc<Self>,
        request: http::Request<RequestBody>,
    ) -> http::Response<GrpcBody> {
        let handler = tower::service_fn(|request: Request<Streaming<pb::LeaseKeepAliveRequest>>| {
            lease_server::Lease::lease_keep_alive(&*self, request)
        });
        // The body enforces the size limit, with grpc-go's message.
        let mut grpc = tonic::server::Grpc::new(SmallCodec::default()).max_decoding_message_size(usize::MAX);
        grpc.streaming(handler, request).await.map(GrpcBody::Stream)
    }
}

#[async_trait]
impl lease_server::Lease for Lease {
    async fn lease_grant(
        &self,
        request: Request<pb::LeaseGrantRequest>,
    ) -> Result<Response<pb::LeaseGrantResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        attribute_to(&caller.username);
        let client = lease_client(&request).with_user(&caller.username);
        let mut response = self
            .0
            .node
            .leases()
            .grant(request.into_inner(), &caller)
            .await
            .map_err(single_proposal_status)?;
        self.0.note_owner(&client, [LeaseId(response.id)], false);
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    async fn lease_revoke(
        &self,
        request: Request<pb::LeaseRevokeRequest>,
    ) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        attribute_to(&caller.username);
        let id = LeaseId(request.get_ref().id);
        let mut response = self
            .0
            .node
            .leases()
            .revoke(id, &caller)
            .await
            .map_err(single_proposal_status)?;
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    type LeaseKeepAliveStream = Responses<pb::LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let responses = KeepAlives::new(Arc::clone(&self.0), request);
        Ok(Response::new(Box::pin(responses)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        attribute_to(&caller.username);
        let bytes = match request.get_ref() {
            request if request.keys => self.0.node.leases().key_bytes(LeaseId(request.id)),
            _ => 0,
        };
        let _charge = lists::reserve(lists::memory_of(&request), bytes).await?;
        let mut response = self
            .0
            .node
            .leases()
            .time_to_live(request.into_inner(), &caller)
            .await
            .map_err(status)?;
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    async fn lease_leases(
        &self,
        request: Request<pb::LeaseLeasesRequest>,
    ) -> Result<Response<pb::LeaseLeasesResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        attribute_to(&caller.username);
        self.0.node.catch_up_with_followers().await;
        let leases = self.0.node.leases().list(&caller).map_err(status)?;
        Ok(Response::new(pb::LeaseLeasesResponse {
            header: Some(self.0.header()),
            leases: leases
                .into_iter()
                .map(|id| pb::LeaseStatus { id: id.0 })
                .collect(),
        }))
    }
}

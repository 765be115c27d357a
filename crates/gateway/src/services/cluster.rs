//! Cluster membership.

mod sites;

pub(crate) use sites::Sites;

use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::status::status;
use api::etcdserverpb::cluster_server;
use api::methods::Rpc;
use model::MemberId;
use model::pb::etcdserverpb as pb;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Cluster(pub Arc<Shared>);

impl Cluster {
    /// Returns a header without a revision, as in all responses of this service.
    fn header(&self) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader {
            revision: 0,
            ..self.0.header()
        })
    }
}

#[async_trait]
impl cluster_server::Cluster for Cluster {
    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Result<Response<pb::MemberAddResponse>, Status> {
        let peer_urls = &request.get_ref().peer_urls;
        self.0.node.members().check_peer_urls(peer_urls).map_err(status)?;
        let caller = self.0.caller(&request).await?;
        let pb::MemberAddRequest {
            peer_urls,
            is_learner,
        } = request.into_inner();
        let change = self
            .0
            .node
            .members()
            .add(peer_urls, is_learner, &caller)
            .await
            .map_err(status)?;
        Ok(Response::new(pb::MemberAddResponse {
            header: self.header(),
            member: change.member,
            members: change.members,
        }))
    }

    async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Result<Response<pb::MemberRemoveResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let id = MemberId(request.get_ref().id);
        let change = self.0.node.members().remove(id, &caller).await.map_err(status)?;
        Ok(Response::new(pb::MemberRemoveResponse {
            header: self.header(),
            members: change.members,
        }))
    }

    async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Result<Response<pb::MemberUpdateResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let pb::MemberUpdateRequest { id, peer_urls } = request.into_inner();
        let change = self
            .0
            .node
            .members()
            .update(MemberId(id), peer_urls, &caller)
            .await
            .map_err(status)?;
        Ok(Response::new(pb::MemberUpdateResponse {
            header: self.header(),
            members: change.members,
        }))
    }

    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<Response<pb::MemberListResponse>, Status> {
        let caller = self.0.caller_of(Rpc::MemberList, &request).await?;
        let linearizable = request.get_ref().linearizable;
        if linearizable {
            self.0.quorum_loss.check()?;
        }
        let members = self
            .0
            .node
            .members()
            .list(linearizable, &caller)
            .await
            .map_err(status)?;
        Ok(Response::new(pb::MemberListResponse {
            header: self.header(),
            members,
        }))
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let id = MemberId(request.get_ref().id);
        let token = match Credentials::of(&request) {
            Credentials::Token(token) => Some(token),
            Credentials::None | Credentials::Certificate(_) => None,
        };
        let change = self
            .0
            .node
            .members()
            .promote(id, &caller, token)
            .await
            .map_err(status)?;
        Ok(Response::new(pb::MemberPromoteResponse {
            header: self.header(),
            members: change.members,
        }))
    }
}

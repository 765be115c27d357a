//! Sites service: the switch to a standby site, and its promotion.

use crate::shared::Shared;
use crate::status::status;
use api::methods::Rpc;
use api::quorate::sites::v1::sites_server;
use model::pb::quorate::sites::v1 as pb;
use node::SiteError;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Sites(pub Arc<Shared>);

fn site_status(error: SiteError) -> Status {
    match error {
        SiteError::Failed(error) => status(error),
        SiteError::Refused(reason) => Status::failed_precondition(reason),
        SiteError::NotReady(reason) => Status::aborted(reason),
    }
}

#[async_trait]
impl sites_server::Sites for Sites {
    async fn state(&self, request: Request<pb::StateRequest>) -> Result<Response<pb::StateResponse>, Status> {
        let caller = self.0.caller_of(Rpc::SiteState, &request).await?;
        self.0
            .node
            .members()
            .site_state(&caller)
            .map(Response::new)
            .map_err(status)
    }

    async fn switch(
        &self,
        request: Request<pb::SwitchRequest>,
    ) -> Result<Response<pb::SwitchResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let response = self
            .0
            .node
            .members()
            .switch_site(request.get_ref(), &caller)
            .await;
        response.map(Response::new).map_err(site_status)
    }

    async fn promote(
        &self,
        request: Request<pb::PromoteRequest>,
    ) -> Result<Response<pb::PromoteResponse>, Status> {
        let caller = self.0.caller_of(Rpc::SitePromote, &request).await?;
        let response = self
            .0
            .node
            .members()
            .promote_site(request.get_ref(), &caller)
            .await;
        response.map(Response::new).map_err(site_status)
    }
}

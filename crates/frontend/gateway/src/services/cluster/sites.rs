//! Sites service: the switch to a standby site, and its promotion.

use crate::shared::Shared;
use crate::status::status;
use api::methods::Method;
use api::quorate::sites::v1::sites_server;
use model::pb::quorate::sites::v1 as pb;
use node::SiteError;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

/// A method of this service. [`Method`] is an exhaustive public type, and cannot get further variants.
#[derive(Clone, Copy)]
pub(crate) enum SiteCall {
    State,
    Switch,
    Promote,
}

impl SiteCall {
    pub const SERVICE: &str = sites_server::SERVICE_NAME;

    pub fn find(path: &str) -> Option<SiteCall> {
        let name = path
            .strip_prefix('/')?
            .strip_prefix(Self::SERVICE)?
            .strip_prefix('/')?;
        [SiteCall::State, SiteCall::Switch, SiteCall::Promote]
            .into_iter()
            .find(|call| call.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            SiteCall::State => "State",
            SiteCall::Switch => "Switch",
            SiteCall::Promote => "Promote",
        }
    }

    /// Returns the method whose rules and metrics apply. None of them needs a quorum.
    pub fn checked_as(self) -> Method {
        match self {
            SiteCall::State => Method::Status,
            SiteCall::Switch | SiteCall::Promote => Method::MoveLeader,
        }
    }
}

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
        let caller = self.0.caller_of(SiteCall::State.checked_as(), &request).await?;
        self.0.node.site_state(&caller).map(Response::new).map_err(status)
    }

    async fn switch(
        &self,
        request: Request<pb::SwitchRequest>,
    ) -> Result<Response<pb::SwitchResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let response = self.0.node.switch_site(request.get_ref(), &caller).await;
        response.map(Response::new).map_err(site_status)
    }

    async fn promote(
        &self,
        request: Request<pb::PromoteRequest>,
    ) -> Result<Response<pb::PromoteResponse>, Status> {
        let caller = self.0.caller_of(SiteCall::Promote.checked_as(), &request).await?;
        let response = self.0.node.promote_site(request.get_ref(), &caller).await;
        response.map(Response::new).map_err(site_status)
    }
}

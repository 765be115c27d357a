//! Console service: read-only queries for the web console and quoratectl. The queries themselves are in the crate
//! `console`.

#[cfg(feature = "console")]
mod call;

pub(crate) use self::attribution::observations_for_peer;

use super::range_stream::read_error;
use crate::messages::responses::Responses;
use crate::shared::Shared;
use crate::shared::slow_requests::has_whole_keys;
use crate::status::status as to_status;
use api::quorate::console::v1::console_server;
use console::pb;
use model::{KeyRange, Rejection};
use monitor::Audience;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};
#[cfg(feature = "console")]
use {call::Call, console::Query};

/// The body of a method that builds without the feature `console` reject.
macro_rules! with_queries {
    ($request:ident, $body:block) => {{
        #[cfg(feature = "console")]
        return $body;
        #[cfg(not(feature = "console"))]
        {
            drop($request);
            Err(Status::unimplemented(
                "this member was built without the feature `console`",
            ))
        }
    }};
}

// Declared after the macro, which it uses.
mod attribution;

pub(crate) struct Console(pub Arc<Shared>);

#[async_trait]
impl console_server::Console for Console {
    async fn overview(
        &self,
        request: Request<pb::OverviewRequest>,
    ) -> Result<Response<pb::OverviewResponse>, Status> {
        let caller = self
            .0
            .caller_of(api::methods::Rpc::ConsoleOverview, &request)
            .await?;
        let node = &self.0.node;
        node.logins().authorize_user(&caller).map_err(to_status)?;
        let audience = || match node.logins().authorize_root(&caller) {
            Ok(()) => Audience::Administrator,
            Err(_) => Audience::User,
        };
        let overview = self.0.monitor.overview(request.get_ref(), audience);
        overview.await.map(Response::new).map_err(read_error)
    }

    async fn tree(&self, request: Request<pb::TreeRequest>) -> Result<Response<pb::TreeResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let query = Query::tree(request, call.host()?);
            call.unary(query).await
        })
    }

    async fn value(&self, request: Request<pb::ValueRequest>) -> Result<Response<pb::ValueResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let query = Query::value(request, call.host()?);
            call.unary(query).await
        })
    }

    type SearchStream = Responses<pb::SearchResponse>;

    async fn search(
        &self,
        request: Request<pb::SearchRequest>,
    ) -> Result<Response<Self::SearchStream>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let matcher = call.matcher(&request).await?;
            let query = Query::search(request, matcher, call.host()?);
            call.stream(query).await
        })
    }

    type HistoryStream = Responses<pb::HistoryResponse>;

    async fn history(
        &self,
        request: Request<pb::HistoryRequest>,
    ) -> Result<Response<Self::HistoryStream>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let query = Query::history(request, call.host()?);
            call.stream(query).await
        })
    }

    type DiffStream = Responses<pb::DiffResponse>;

    async fn diff(&self, request: Request<pb::DiffRequest>) -> Result<Response<Self::DiffStream>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let query = Query::diff(request, call.host()?);
            call.stream(query).await
        })
    }

    async fn locks(&self, request: Request<pb::LocksRequest>) -> Result<Response<pb::LocksResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            attribution::locks(&self.0, &call, request)
                .await
                .map(Response::new)
        })
    }

    async fn slow_requests(
        &self,
        request: Request<pb::SlowRequestsRequest>,
    ) -> Result<Response<pb::SlowRequestsResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let is_root = match self.0.node.logins().authorize_root(&caller) {
            Ok(()) => true,
            Err(node::Error::Rejected(Rejection::PermissionDenied)) => false,
            Err(error) => return Err(to_status(error)),
        };
        let may_see = |request: &pb::SlowRequest| {
            let range = KeyRange::new(request.key.clone(), request.range_end.clone());
            let reads_all = || self.0.node.keys().authorize_watch(&range, &caller).is_ok();
            is_root || !request.key.is_empty() && has_whole_keys(request) && reads_all()
        };
        let max = usize::try_from(request.get_ref().limit)
            .ok()
            .filter(|max| *max > 0)
            .unwrap_or(usize::MAX);
        Ok(Response::new(pb::SlowRequestsResponse {
            header: Some(self.0.header()),
            requests: self.0.slow_requests.list(max, may_see),
            threshold_us: self.0.options.slow_call.as_micros() as i64,
        }))
    }
}

//! Attribution service: who holds a lease, who changed a key, and who causes load.

#[cfg(feature = "console")]
mod authors;
#[cfg(feature = "console")]
mod changes;
#[cfg(feature = "console")]
mod import;
mod load;
#[cfg(feature = "console")]
mod local;
#[cfg(feature = "console")]
mod locks;
mod observations;
#[cfg(feature = "console")]
mod owners;
#[cfg(feature = "console")]
mod watchers;

#[cfg(feature = "console")]
pub(super) use locks::locks;
pub(crate) use observations::observations_for_peer;

use super::Console;
use api::quorate::attribution::v1::attribution_server::Attribution;
use node::attribution::pb;
use tonic::{Request, Response, Status, async_trait};
#[cfg(feature = "console")]
use {super::call::Call, console::Query};

#[async_trait]
impl Attribution for Console {
    async fn authors(
        &self,
        request: Request<pb::AuthorsRequest>,
    ) -> Result<Response<pb::AuthorsResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            authors::authors(&self.0, &call, request).await.map(Response::new)
        })
    }

    async fn owners(
        &self,
        request: Request<pb::OwnersRequest>,
    ) -> Result<Response<pb::OwnersResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            owners::owners(&self.0, &call, request).await.map(Response::new)
        })
    }

    async fn leased_keys(
        &self,
        request: Request<pb::LeasedKeysRequest>,
    ) -> Result<Response<pb::LeasedKeysResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            owners::leased_keys(&self.0, &call, request)
                .await
                .map(Response::new)
        })
    }

    async fn watchers(
        &self,
        request: Request<pb::WatchersRequest>,
    ) -> Result<Response<pb::WatchersResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            watchers::watchers(&self.0, &call, request)
                .await
                .map(Response::new)
        })
    }

    async fn preview_import(
        &self,
        request: Request<pb::PreviewImportRequest>,
    ) -> Result<Response<pb::PreviewImportResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            import::preview(&self.0, &call, request).await.map(Response::new)
        })
    }

    async fn preview_rollback(
        &self,
        request: Request<pb::PreviewRollbackRequest>,
    ) -> Result<Response<pb::PreviewRollbackResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            changes::preview(&self.0, &call, request).await.map(Response::new)
        })
    }

    async fn describe_change(
        &self,
        request: Request<pb::DescribeChangeRequest>,
    ) -> Result<Response<pb::DescribeChangeResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            changes::describe(&self.0, &call, request)
                .await
                .map(Response::new)
        })
    }

    async fn load(&self, request: Request<pb::LoadRequest>) -> Result<Response<pb::LoadResponse>, Status> {
        load::load(&self.0, request).await.map(Response::new)
    }

    async fn sizes(&self, request: Request<pb::SizesRequest>) -> Result<Response<pb::SizesResponse>, Status> {
        with_queries!(request, {
            let (call, request) = Call::open(&self.0, request).await?;
            let query = Query::sizes(request, call.host()?);
            call.unary(query).await
        })
    }
}

//! Lock service.

use super::queue::{WaitQueue, as_client};
use super::queue_call::acquire;
use crate::shared::Shared;
use api::v3lockpb::lock_server;
use model::pb::etcdserverpb as pb;
use model::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Lock(pub Arc<Shared>);

#[async_trait]
impl lock_server::Lock for Lock {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, &request.get_ref().name).await?;
        let lease = request.into_inner().lease;
        lock(queue, lease).await.map_err(as_client).map(Response::new)
    }

    async fn unlock(&self, request: Request<UnlockRequest>) -> Result<Response<UnlockResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, b"").await?;
        let key = request.into_inner().key;
        let delete = pb::DeleteRangeRequest {
            key,
            ..Default::default()
        };
        state_machine::validate::delete_range(&delete).map_err(|error| as_client(crate::rejected(error)))?;
        let response = queue.leave(delete.key).await.map_err(as_client)?;
        Ok(Response::new(UnlockResponse {
            header: response.header,
        }))
    }
}

async fn lock(queue: Arc<WaitQueue>, lease: i64) -> Result<LockResponse, Status> {
    let lease = queue.lease(lease).await?;
    let grant = acquire(queue, lease, None, None).await?;
    let grant = grant.ok_or_else(|| Status::unknown("mutex: session is expired"))?;
    Ok(LockResponse {
        header: grant.granted,
        key: grant.entry.key,
    })
}

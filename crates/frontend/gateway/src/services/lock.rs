//! Lock service.

use super::queue::{LeaveOnDrop, WaitQueue, as_client, malformed};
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
        apply::validate::delete_range(&delete).map_err(|error| as_client(crate::rejected(error)))?;
        let response = queue.leave(delete.key).await.map_err(as_client)?;
        Ok(Response::new(UnlockResponse {
            header: response.header,
        }))
    }
}

async fn lock(queue: Arc<WaitQueue>, lease: i64) -> Result<LockResponse, Status> {
    let lease = queue.lease(lease).await?;
    let (joined, header) = queue.join(lease, Default::default()).await?;
    // The value of an earlier campaign can be large, and the wait long.
    drop(joined.existing);
    let entry = joined.entry;
    if joined.is_first {
        return Ok(LockResponse {
            header,
            key: entry.key,
        });
    }
    let leave = LeaveOnDrop::new(Arc::clone(&queue), entry.clone());
    queue.wait_until_first(&entry).await?;
    let own = queue.get_key(&entry).await?;
    leave.keep();
    if !entry.is_in(&own).map_err(malformed)? {
        return Err(Status::unknown("mutex: session is expired"));
    }
    Ok(LockResponse {
        header: own.header,
        key: entry.key,
    })
}

//! Leases within a namespace. A lease belongs to no namespace, but its keys do.

use crate::unary::Call;
use crate::upstream::Retry;
use api::methods::Method;
use model::pb::etcdserverpb::{
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use std::sync::Arc;
use tonic::{Code, Status};

/// Handles a request for the remaining time of a lease. Leaves out the keys of other namespaces.
pub async fn time_to_live(
    call: Arc<Call>,
    request: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Status> {
    let mut response: LeaseTimeToLiveResponse = call.send(&request, Retry::Idempotent).await?;
    let namespace = &call.proxy.namespace;
    response.keys = response
        .keys
        .iter()
        .filter_map(|key| namespace.strip_key(key))
        .collect();
    Ok(response)
}

/// Handles a revocation, unless it would delete keys of other namespaces.
pub async fn revoke(call: Arc<Call>, request: LeaseRevokeRequest) -> Result<LeaseRevokeResponse, Status> {
    let read = LeaseTimeToLiveRequest {
        id: request.id,
        keys: true,
    };
    let keys = match call
        .send_as(Method::LeaseTimeToLive, &read, Retry::Idempotent, |_| Ok(()))
        .await
    {
        Ok(LeaseTimeToLiveResponse { keys, .. }) => keys,
        // A user may be allowed to write keys but not to read them. The cluster checks the revocation itself.
        Err(status) if status.code() == Code::PermissionDenied => Vec::new(),
        Err(status) => return Err(status),
    };
    if keys
        .iter()
        .any(|key| call.proxy.namespace.strip_key(key).is_none())
    {
        return Err(Status::permission_denied(
            "quorate: the lease has keys outside the namespace of the gRPC proxy; revoke it at a member",
        ));
    }
    call.send(&request, Retry::Unsent).await
}

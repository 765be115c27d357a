//! Leases within a namespace. A lease belongs to no namespace, but its keys do.

use crate::call::unary::Call;
use crate::upstream::Retry;
use api::methods::Rpc;
use model::pb::etcdserverpb::{
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use std::sync::Arc;
use tonic::Status;

/// Handles a request for the remaining time of a lease. Leaves out the keys of other namespaces.
pub(crate) async fn time_to_live(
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

/// Revokes a lease, unless that would delete keys of other namespaces. Any client can list the IDs of all leases.
///
/// The API has no conditional revocation, so a key that is attached between the two calls is deleted with the lease.
pub(crate) async fn revoke(
    call: Arc<Call>,
    request: LeaseRevokeRequest,
) -> Result<LeaseRevokeResponse, Status> {
    let query = LeaseTimeToLiveRequest {
        id: request.id,
        keys: true,
    };
    let lease: LeaseTimeToLiveResponse = call
        .send_as(Rpc::LeaseTimeToLive, &query, Retry::Idempotent, |_| Ok(()))
        .await?;
    if lease
        .keys
        .iter()
        .any(|key| call.proxy.namespace.strip_key(key).is_none())
    {
        return Err(Status::failed_precondition(
            "the lease has keys outside the namespace of the gRPC proxy; let it expire, or revoke it at a member",
        ));
    }
    call.send(&request, Retry::Unsent).await
}

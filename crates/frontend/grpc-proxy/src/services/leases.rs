//! Leases within a namespace. A lease belongs to no namespace, but its keys do.

use crate::call::unary::Call;
use crate::upstream::Retry;
use model::pb::etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use std::sync::Arc;
use tonic::Status;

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

//! Finds the leader and the followers among the endpoints.

use crate::client::caller::Caller;
use crate::client::grpc::method::STATUS;
use crate::options::Role;
use crate::{Error, Result};
use model::pb::etcdserverpb::{StatusRequest, StatusResponse};

/// Returns the status of a member.
pub(crate) fn status(endpoint: &str) -> Result<StatusResponse> {
    Caller::connect(endpoint)?.call(STATUS, &StatusRequest {})
}

/// Returns the first endpoint whose member has this role.
pub(crate) fn find(endpoints: &[String], role: Role) -> Result<String> {
    for endpoint in endpoints {
        let status = status(endpoint)?;
        let is_leader = status
            .header
            .is_some_and(|header| header.member_id == status.leader);
        if status.leader != 0 && is_leader == (role == Role::Leader) {
            return Ok(endpoint.clone());
        }
    }
    Err(Error::Precondition(format!(
        "none of {} has the role {role:?}: give all members of a healthy cluster as --endpoints",
        endpoints.join(",")
    )))
}

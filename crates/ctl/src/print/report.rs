//! The responses that commands print.

use rpc_client::pb::etcdserverpb::*;
use std::time::Duration;

/// A response, with the parts of the request that its output contains.
#[allow(missing_docs)]
pub enum Report<'a> {
    Get(&'a RangeResponse),
    Put(&'a PutResponse),
    Delete(&'a DeleteRangeResponse),
    Txn(&'a TxnResponse),
    Watch(&'a WatchResponse),
    Grant(&'a LeaseGrantResponse),
    Revoke(i64, &'a LeaseRevokeResponse),
    KeepAlive(&'a LeaseKeepAliveResponse),
    /// Response, and whether its keys were requested.
    TimeToLive(&'a LeaseTimeToLiveResponse, bool),
    Leases(&'a LeaseLeasesResponse),
    MemberAdd(&'a MemberAddResponse),
    MemberRemove(u64, &'a MemberRemoveResponse),
    MemberUpdate(u64, &'a MemberUpdateResponse),
    MemberPromote(u64, &'a MemberPromoteResponse),
    MemberList(&'a MemberListResponse),
    Health(&'a [Health]),
    Status(&'a [(String, StatusResponse)]),
    HashKv(&'a [(String, HashKvResponse)]),
    /// Old leader, new leader.
    MoveLeader(u64, u64, &'a MoveLeaderResponse),
    DowngradeValidate(&'a DowngradeResponse),
    DowngradeEnable(&'a DowngradeResponse),
    DowngradeCancel(&'a DowngradeResponse),
    Alarm(&'a AlarmResponse),
    RoleAdd(&'a str, &'a AuthRoleAddResponse),
    RoleGet(&'a str, &'a AuthRoleGetResponse),
    RoleDelete(&'a str, &'a AuthRoleDeleteResponse),
    RoleList(&'a AuthRoleListResponse),
    RoleGrantPermission(&'a str, &'a AuthRoleGrantPermissionResponse),
    /// Role, key, end of the range.
    RoleRevokePermission(&'a str, &'a str, &'a [u8], &'a AuthRoleRevokePermissionResponse),
    UserAdd(&'a str, &'a AuthUserAddResponse),
    UserGet(&'a str, &'a AuthUserGetResponse),
    /// User, and the permissions of each of their roles.
    UserDetail(&'a str, &'a AuthUserGetResponse, &'a [AuthRoleGetResponse]),
    UserList(&'a AuthUserListResponse),
    UserChangePassword(&'a AuthUserChangePasswordResponse),
    /// User, role.
    UserGrantRole(&'a str, &'a str, &'a AuthUserGrantRoleResponse),
    /// User, role.
    UserRevokeRole(&'a str, &'a str, &'a AuthUserRevokeRoleResponse),
    UserDelete(&'a str, &'a AuthUserDeleteResponse),
    AuthStatus(&'a AuthStatusResponse),
}

/// Result of `endpoint health` for one endpoint.
#[derive(Clone, Debug)]
pub struct Health {
    /// Endpoint as the user specified it.
    pub endpoint: String,
    /// Response time. `None` if there was no connection.
    pub took: Option<Duration>,
    /// Error message, empty if the endpoint is healthy.
    pub error: String,
}

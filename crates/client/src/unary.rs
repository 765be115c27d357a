//! All unary calls, and the server-streaming ones.

use crate::{Client, Result, Retry};
use api::etcdserverpb::auth_client::AuthClient;
use api::etcdserverpb::cluster_client::ClusterClient;
use api::etcdserverpb::kv_client::KvClient;
use api::etcdserverpb::lease_client::LeaseClient;
use api::etcdserverpb::maintenance_client::MaintenanceClient;
use api::quorate::attribution::v1::attribution_client::AttributionClient;
use api::quorate::console::v1::console_client::ConsoleClient;
use api::quorate::sites::v1::sites_client::SitesClient;
use api::v3electionpb::election_client::ElectionClient;
use api::v3lockpb::lock_client::LockClient;
use model::pb::etcdserverpb::*;
use model::pb::quorate::attribution::v1 as attribution;
use model::pb::quorate::console::v1 as console;
use model::pb::quorate::sites::v1 as sites;
use model::pb::{v3electionpb, v3lockpb};
use tonic::Streaming;

macro_rules! calls {
    ($($client:ident { $($(#[$doc:meta])* $retry:ident $name:ident($request:ty) -> $answer:ty;)* })*) => {
        impl Client {
            $($(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<$answer> {
                    let bytes_max = self.options().response_bytes_max;
                    self.unary(Retry::$retry, request, move |channel, request| async move {
                        $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*)*
        }
    };
}

impl Client {
    /// Like [`Client::user_get`], and also returns whether the user has no password. etcd does not report that.
    #[doc(hidden)]
    pub async fn user_get_with_login(
        &self,
        request: AuthUserGetRequest,
    ) -> Result<(AuthUserGetResponse, bool)> {
        self.unary(Retry::Idempotent, request, |channel, request| async move {
            let response = AuthClient::new(channel).user_get(request).await?;
            let has_no_password = response.metadata().contains_key("quorate-no-password");
            Ok(response.map(|user| (user, has_no_password)))
        })
        .await
    }
}

calls! {
    KvClient {
        /// Reads keys.
        Idempotent range(RangeRequest) -> RangeResponse;
        /// Writes a key.
        Unsent put(PutRequest) -> PutResponse;
        /// Deletes keys.
        Unsent delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
        /// Executes a transaction: compares, then one of two lists of operations, all at one revision.
        Unsent txn(TxnRequest) -> TxnResponse;
        /// Compacts the event history up to a revision.
        Unsent compact(CompactionRequest) -> CompactionResponse;
    }
    LeaseClient {
        /// Grants a lease.
        Unsent lease_grant(LeaseGrantRequest) -> LeaseGrantResponse;
        /// Revokes a lease and deletes its keys.
        Unsent lease_revoke(LeaseRevokeRequest) -> LeaseRevokeResponse;
        /// Returns the remaining time of a lease.
        Idempotent lease_time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
        /// Lists the leases.
        Idempotent lease_leases(LeaseLeasesRequest) -> LeaseLeasesResponse;
    }
    ClusterClient {
        /// Adds a member.
        Unsent member_add(MemberAddRequest) -> MemberAddResponse;
        /// Removes a member.
        Unsent member_remove(MemberRemoveRequest) -> MemberRemoveResponse;
        /// Changes a member's peer addresses.
        Unsent member_update(MemberUpdateRequest) -> MemberUpdateResponse;
        /// Promotes a learner to a voter.
        Unsent member_promote(MemberPromoteRequest) -> MemberPromoteResponse;
    }
    MaintenanceClient {
        /// Defragments the storage of the endpoint.
        Idempotent defragment(DefragmentRequest) -> DefragmentResponse;
        /// Returns the hash of the endpoint's store.
        Idempotent hash(HashRequest) -> HashResponse;
        /// Returns the hash of the endpoint's keys up to a revision.
        Idempotent hash_kv(HashKvRequest) -> HashKvResponse;
        /// Transfers leadership. The endpoint must be the leader.
        Unsent move_leader(MoveLeaderRequest) -> MoveLeaderResponse;
        /// Validates, enables or cancels a downgrade.
        Unsent downgrade(DowngradeRequest) -> DowngradeResponse;
    }
    AuthClient {
        /// Enables authentication.
        Unsent auth_enable(AuthEnableRequest) -> AuthEnableResponse;
        /// Disables authentication.
        Unsent auth_disable(AuthDisableRequest) -> AuthDisableResponse;
        /// Returns whether authentication is enabled.
        Idempotent auth_status(AuthStatusRequest) -> AuthStatusResponse;
        /// Returns a user's roles.
        Idempotent user_get(AuthUserGetRequest) -> AuthUserGetResponse;
        /// Lists the users.
        Idempotent user_list(AuthUserListRequest) -> AuthUserListResponse;
        /// Deletes a user.
        Unsent user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
        /// Grants a role to a user.
        Unsent user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
        /// Revokes a role from a user.
        Unsent user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
        /// Adds a role.
        Unsent role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
        /// Returns a role's permissions.
        Idempotent role_get(AuthRoleGetRequest) -> AuthRoleGetResponse;
        /// Lists the roles.
        Idempotent role_list(AuthRoleListRequest) -> AuthRoleListResponse;
        /// Deletes a role.
        Unsent role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
        /// Grants a permission to a role.
        Unsent role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse;
        /// Revokes a permission from a role.
        Unsent role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse;
    }
    LockClient {
        /// Acquires a lock through the server. [`crate::Mutex`] also survives a lost connection.
        Unsent lock(v3lockpb::LockRequest) -> v3lockpb::LockResponse;
        /// Releases a lock.
        Unsent unlock(v3lockpb::UnlockRequest) -> v3lockpb::UnlockResponse;
    }
    ElectionClient {
        /// Campaigns through the server. [`crate::Election`] also survives a lost connection.
        Unsent campaign(v3electionpb::CampaignRequest) -> v3electionpb::CampaignResponse;
        /// Changes the leader's proclaimed value.
        Unsent proclaim(v3electionpb::ProclaimRequest) -> v3electionpb::ProclaimResponse;
        /// Returns the leader.
        Idempotent leader(v3electionpb::LeaderRequest) -> v3electionpb::LeaderResponse;
        /// Resigns from leadership.
        Unsent resign(v3electionpb::ResignRequest) -> v3electionpb::ResignResponse;
    }
    ConsoleClient {
        /// Returns the children of a prefix.
        Idempotent tree(console::TreeRequest) -> console::TreeResponse;
        /// Returns a version of a key, decoded for display.
        Idempotent value(console::ValueRequest) -> console::ValueResponse;
        /// Returns locks and elections.
        Idempotent locks(console::LocksRequest) -> console::LocksResponse;
        /// Returns the latest slow requests to the endpoint.
        Idempotent slow_requests(console::SlowRequestsRequest) -> console::SlowRequestsResponse;
    }
    AttributionClient {
        /// Returns the users and times of changes.
        #[doc(hidden)]
        Idempotent authors(attribution::AuthorsRequest) -> attribution::AuthorsResponse;
        /// Returns the owners of leases and leased keys.
        #[doc(hidden)]
        Idempotent owners(attribution::OwnersRequest) -> attribution::OwnersResponse;
        /// Returns the leased keys under a prefix.
        #[doc(hidden)]
        Idempotent leased_keys(attribution::LeasedKeysRequest) -> attribution::LeasedKeysResponse;
        /// Returns the users and prefixes that cause the most load.
        #[doc(hidden)]
        Idempotent load(attribution::LoadRequest) -> attribution::LoadResponse;
        /// Returns the largest children of a prefix, including their history.
        #[doc(hidden)]
        Idempotent sizes(attribution::SizesRequest) -> attribution::SizesResponse;
        /// Returns the watchers of a key.
        #[doc(hidden)]
        Idempotent watchers(attribution::WatchersRequest) -> attribution::WatchersResponse;
        /// Returns the revisions that make up one change.
        #[doc(hidden)]
        Idempotent describe_change(attribution::DescribeChangeRequest) -> attribution::DescribeChangeResponse;
    }
    SitesClient {
        /// Takes the next step of a switch to other voters. The endpoint must be the leader.
        Unsent switch(sites::SwitchRequest) -> sites::SwitchResponse;
    }
}

/// Calls whose request can contain a password.
macro_rules! password_calls {
    ($($(#[$doc:meta])* $name:ident($request:ty) -> $answer:ty;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<$answer> {
                    if !request.password.is_empty() || !request.hashed_password.is_empty() {
                        for endpoint in self.failover().addresses() {
                            self.options().check_secrecy(&endpoint)?;
                        }
                    }
                    let bytes_max = self.options().response_bytes_max;
                    self.unary(Retry::Unsent, request, move |channel, request| async move {
                        AuthClient::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*
        }
    };
}

password_calls! {
    /// Adds a user.
    user_add(AuthUserAddRequest) -> AuthUserAddResponse;
    /// Sets a user's password.
    user_change_password(AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse;
}

/// Calls that a status token suffices for, so that they work with a password and without a quorum.
macro_rules! status_calls {
    ($($(#[$doc:meta])* $client:ident $name:ident($request:ty) -> $answer:ty;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<$answer> {
                    let bytes_max = self.options().response_bytes_max;
                    self.for_status().unary(Retry::Idempotent, request, move |channel, request| async move {
                        $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*
        }
    };
}

status_calls! {
    /// Lists the members.
    ClusterClient member_list(MemberListRequest) -> MemberListResponse;
    /// Returns the status of the endpoint.
    MaintenanceClient status(StatusRequest) -> StatusResponse;
    /// Returns the state of the endpoint as a member of a site.
    SitesClient state(sites::StateRequest) -> sites::StateResponse;
}

macro_rules! streams {
    ($($(#[$doc:meta])* $client:ident $name:ident($request:ty) -> $answer:ty;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<Streaming<$answer>> {
                    let bytes_max = self.options().response_bytes_max;
                    self.open(request, move |channel, request| async move {
                        $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*
        }
    };
}

streams! {
    /// Reads keys in chunks, all at one revision.
    KvClient range_stream(RangeRequest) -> RangeStreamResponse;
    /// Searches keys and values.
    ConsoleClient search(console::SearchRequest) -> console::SearchResponse;
    /// Returns the changes of a key or prefix, newest first.
    ConsoleClient history(console::HistoryRequest) -> console::HistoryResponse;
    /// Returns the keys that differ between two revisions.
    ConsoleClient diff(console::DiffRequest) -> console::DiffResponse;
}

impl Client {
    /// Returns the state of the cluster and its problems, as a member with a leader sees it if the endpoints have one.
    pub async fn overview(&self, request: console::OverviewRequest) -> Result<console::OverviewResponse> {
        let (client, bytes_max) = (self.for_status(), self.options().response_bytes_max);
        let ask = || {
            client.unary(Retry::Idempotent, request, move |channel, request| async move {
                ConsoleClient::new(channel)
                    .max_decoding_message_size(bytes_max)
                    .overview(request)
                    .await
            })
        };
        let overview = ask().await?;
        match overview.leader == 0 && self.failover().find_leader().await {
            true => Ok(ask().await.unwrap_or(overview)),
            false => Ok(overview),
        }
    }

    /// Promotes the endpoint, which must be a replica, to the only voter of a new history.
    pub async fn promote_site(&self, request: sites::PromoteRequest) -> Result<sites::PromoteResponse> {
        let promote = |channel, request| async move { SitesClient::new(channel).promote(request).await };
        self.for_status().unary(Retry::Unsent, request, promote).await
    }

    /// Lists, raises or clears alarms.
    pub async fn alarm(&self, request: AlarmRequest) -> Result<AlarmResponse> {
        let retry = match request.action() {
            alarm_request::AlarmAction::Get => Retry::Idempotent,
            _ => Retry::Unsent,
        };
        self.unary(retry, request, |channel, request| async move {
            MaintenanceClient::new(channel).alarm(request).await
        })
        .await
    }

    /// Returns the status of the endpoint, with its program and version, such as `quorate/0.1.0`. etcd does not name
    /// itself.
    pub async fn status_and_program(&self) -> Result<(StatusResponse, Option<String>)> {
        self.for_status()
            .unary(
                Retry::Idempotent,
                StatusRequest {},
                |channel, request| async move {
                    let response = MaintenanceClient::new(channel).status(request).await?;
                    let program = response.metadata().get("server");
                    let program = program.and_then(|program| program.to_str().ok().map(str::to_owned));
                    Ok(response.map(|status| (status, program)))
                },
            )
            .await
    }

    /// Returns a snapshot of the endpoint's store, in chunks.
    pub async fn snapshot(&self) -> Result<Streaming<SnapshotResponse>> {
        Ok(self.snapshot_with_warning().await?.0)
    }

    /// Like [`Client::snapshot`], with the member's warning if the snapshot may lack acknowledged writes.
    pub async fn snapshot_with_warning(&self) -> Result<(Streaming<SnapshotResponse>, Option<String>)> {
        let bytes_max = self.options().response_bytes_max;
        self.open(SnapshotRequest {}, move |channel, request| async move {
            let mut service = MaintenanceClient::new(channel).max_decoding_message_size(bytes_max);
            let response = service.snapshot(request).await?;
            let warning = response.metadata().get("quorate-warning");
            let warning = warning.and_then(|text| text.to_str().ok()).map(str::to_owned);
            Ok(response.map(|chunks| (chunks, warning)))
        })
        .await
    }
}

//! One row for each method, below its service.
//!
//! | Field | Meaning |
//! | --- | --- |
//! | `name` | The name in proto/ |
//! | `kind` | The streaming type, see [`Kind`] |
//! | `json` | The paths in the JSON gateway, below `/v3/`. Without one, only gRPC has the method |
//! | `rules` | How calls are checked, counted and recorded: one of the presets, and the fields of [`Rules`] that differ from it |
//! | `client` | The method of our client, with its documentation. Left out if the client needs more than a plain call |
//!
//! Our client repeats a call whose outcome is unknown only if the rules say that the method has no effect.
//!
//! A service with `client` fields also names the client that tonic generates for it, and the module of its package.

use super::Kind;
use super::presets::*;
use super::rules::*;

macro_rules! methods {
    ($($service:ident $service_name:literal $(via $module:ident::$client:ident in $($package:ident)::+)? {
        $($method:ident {
            name: $method_name:literal, kind: $kind:ident, json: [$($json_path:literal),*],
            rules: $rules:expr,
            $($(#[$doc:meta])* client: $function:ident($request:ident) -> $response:ident,)?
        })*
    })*) => {
        /// Invokes a macro for each service, with the `client` fields of its rows.
        #[macro_export]
        macro_rules! for_each_client {
            ($then:ident) => {
                $($then! {
                    $($($package)::+, $module::$client;)?
                    $($([$(#[$doc])* $method $kind $function($request) -> $response])?)*
                })*
            };
        }

        /// A gRPC service.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[doc(hidden)]
        #[non_exhaustive]
        pub enum RpcService { $($service,)* }

        /// An RPC method.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[doc(hidden)]
        pub enum Rpc { $($($method,)*)* }

        impl RpcService {
            /// Finds a service by its full name.
            pub fn find(name: &str) -> Option<RpcService> {
                match name {
                    $($service_name => Some(RpcService::$service),)*
                    _ => None,
                }
            }

            /// Returns the full name, including the package.
            pub const fn name(self) -> &'static str {
                match self { $(RpcService::$service => $service_name,)* }
            }

            pub(super) fn methods(self) -> &'static [Rpc] {
                match self { $(RpcService::$service => &[$(Rpc::$method,)*],)* }
            }
        }

        impl Rpc {
            /// All methods, indexed by discriminant.
            pub const ALL: &[Rpc] = &[$($(Rpc::$method,)*)*];

            /// Finds a method by its path in the JSON gateway, such as `/v3/kv/put`.
            #[deny(unreachable_patterns, reason = "two methods must not have the same path")]
            pub fn find_json(path: &str) -> Option<Rpc> {
                match path.strip_prefix("/v3/")? {
                    $($($($json_path => Some(Rpc::$method),)*)*)*
                    _ => None,
                }
            }

            /// Returns the service of the method.
            pub const fn service(self) -> RpcService {
                match self { $($(Rpc::$method => RpcService::$service,)*)* }
            }

            /// Returns the name without the service.
            pub const fn name(self) -> &'static str {
                match self { $($(Rpc::$method => $method_name,)*)* }
            }

            /// Returns the paths in the JSON gateway, without `/v3/`. None if only gRPC has the method.
            pub const fn json_paths(self) -> &'static [&'static str] {
                match self { $($(Rpc::$method => &[$($json_path),*],)*)* }
            }

            /// Returns the streaming type.
            pub const fn kind(self) -> Kind {
                match self { $($(Rpc::$method => Kind::$kind,)*)* }
            }

            /// Returns how calls of the method are checked, counted and recorded.
            pub const fn rules(self) -> &'static Rules {
                const RULES: &[Rules] = &[$($($rules,)*)*];
                &RULES[self as usize]
            }
        }
    };
}

methods! {
    Kv "etcdserverpb.KV" via kv_client::KvClient in etcdserverpb {
        Range {
            name: "Range", kind: Unary, json: ["kv/range"],
            rules: Rules {
                memory: Memory::Collected,
                quorum: Quorum::Request,
                learners: Learners::Served,
                ..READ_KEYS
            },
            /// Reads keys.
            client: range(RangeRequest) -> RangeResponse,
        }
        Put {
            name: "Put", kind: Unary, json: ["kv/put"],
            rules: Rules { memory: Memory::Collected, quota: Quota::Space, cache: Cache::Keys, ..WRITE_KEYS },
            /// Writes a key.
            client: put(PutRequest) -> PutResponse,
        }
        Txn {
            name: "Txn", kind: Unary, json: ["kv/txn"],
            rules: Rules {
                memory: Memory::Collected,
                quota: Quota::Space,
                cache: Cache::Keys,
                quorum: Quorum::Request,
                ..WRITE_KEYS
            },
            /// Executes a transaction: compares, then one of two lists of operations, all at one revision.
            client: txn(TxnRequest) -> TxnResponse,
        }
        DeleteRange {
            name: "DeleteRange", kind: Unary, json: ["kv/deleterange"],
            rules: Rules { memory: Memory::Collected, cache: Cache::Keys, ..WRITE_KEYS },
            /// Deletes keys.
            client: delete_range(DeleteRangeRequest) -> DeleteRangeResponse,
        }
        Compact {
            name: "Compact", kind: Unary, json: ["kv/compaction"],
            rules: Rules { namespace: Namespace::Refused, cache: Cache::Cleared, ..CHANGE_CLUSTER },
            /// Compacts the event history up to a revision.
            client: compact(CompactionRequest) -> CompactionResponse,
        }
        RangeStream {
            name: "RangeStream", kind: ServerStream, json: [],
            rules: Rules {
                recheck: Recheck::Responses,
                memory: Memory::Streamed,
                namespace: Namespace::Refused,
                quorum: Quorum::Request,
                learners: Learners::Served,
                ..READ_KEYS
            },
            /// Reads keys in chunks, all at one revision.
            client: range_stream(RangeRequest) -> RangeStreamResponse,
        }
    }
    Watch "etcdserverpb.Watch" {
        Watch {
            name: "Watch", kind: BidiStream, json: ["watch"],
            rules: Rules { recheck: Recheck::Steps, memory: Memory::Own, quota: Quota::Bytes, ..READ_KEYS },
        }
    }
    Lease "etcdserverpb.Lease" via lease_client::LeaseClient in etcdserverpb {
        LeaseKeepAlive {
            name: "LeaseKeepAlive", kind: BidiStream, json: ["lease/keepalive"],
            rules: Rules {
                recheck: Recheck::Steps,
                memory: Memory::Own,
                quota: Quota::Bytes,
                effect: Effect::Steps,
                quorum: Quorum::Leader,
                ..CHANGE_LEASE
            },
        }
        LeaseGrant {
            name: "LeaseGrant", kind: Unary, json: ["lease/grant"],
            rules: CHANGE_LEASE,
            /// Grants a lease.
            client: lease_grant(LeaseGrantRequest) -> LeaseGrantResponse,
        }
        LeaseRevoke {
            name: "LeaseRevoke", kind: Unary, json: ["lease/revoke", "kv/lease/revoke"],
            rules: Rules {
                keys: Keys::Any,
                namespace: Namespace::Prefixed,
                cache: Cache::Cleared,
                ..CHANGE_LEASE
            },
            /// Revokes a lease and deletes its keys.
            client: lease_revoke(LeaseRevokeRequest) -> LeaseRevokeResponse,
        }
        LeaseTimeToLive {
            name: "LeaseTimeToLive", kind: Unary, json: ["lease/timetolive", "kv/lease/timetolive"],
            rules: Rules {
                namespace: Namespace::Prefixed,
                quorum: Quorum::Always,
                learners: Learners::Refused,
                ..READ_STATE
            },
            /// Returns the remaining time of a lease.
            client: lease_time_to_live(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse,
        }
        LeaseLeases {
            name: "LeaseLeases", kind: Unary, json: ["lease/leases", "kv/lease/leases"],
            rules: READ_STATE,
            /// Lists the leases.
            client: lease_leases(LeaseLeasesRequest) -> LeaseLeasesResponse,
        }
    }
    Cluster "etcdserverpb.Cluster" via cluster_client::ClusterClient in etcdserverpb {
        MemberAdd {
            name: "MemberAdd", kind: Unary, json: ["cluster/member/add"],
            rules: CHANGE_CLUSTER,
            /// Adds a member.
            client: member_add(MemberAddRequest) -> MemberAddResponse,
        }
        MemberRemove {
            name: "MemberRemove", kind: Unary, json: ["cluster/member/remove"],
            rules: CHANGE_CLUSTER,
            /// Removes a member.
            client: member_remove(MemberRemoveRequest) -> MemberRemoveResponse,
        }
        MemberUpdate {
            name: "MemberUpdate", kind: Unary, json: ["cluster/member/update"],
            rules: CHANGE_CLUSTER,
            /// Changes a member's peer addresses.
            client: member_update(MemberUpdateRequest) -> MemberUpdateResponse,
        }
        MemberList {
            name: "MemberList", kind: Unary, json: ["cluster/member/list"],
            rules: Rules { quorum: Quorum::Request, ..READ_STATE },
        }
        MemberPromote {
            name: "MemberPromote", kind: Unary, json: ["cluster/member/promote"],
            rules: CHANGE_CLUSTER,
            /// Promotes a learner to a voter.
            client: member_promote(MemberPromoteRequest) -> MemberPromoteResponse,
        }
    }
    Maintenance "etcdserverpb.Maintenance" via maintenance_client::MaintenanceClient in etcdserverpb {
        Alarm {
            name: "Alarm", kind: Unary, json: ["maintenance/alarm"],
            rules: Rules { permission: Permission::User, ..CHANGE_CLUSTER },
        }
        Status {
            name: "Status", kind: Unary, json: ["maintenance/status"],
            rules: READ_STATE,
        }
        Defragment {
            name: "Defragment", kind: Unary, json: ["maintenance/defragment"],
            rules: Rules { quorum: Quorum::None, learners: Learners::Served, ..CHANGE_CLUSTER },
        }
        Hash {
            name: "Hash", kind: Unary, json: ["maintenance/hash"],
            rules: Rules { permission: Permission::Root, ..REPORT },
            /// Returns the hash of the endpoint's store.
            client: hash(HashRequest) -> HashResponse,
        }
        HashKv {
            name: "HashKV", kind: Unary, json: ["maintenance/hashkv"],
            rules: Rules { permission: Permission::Root, ..REPORT },
            /// Returns the hash of the endpoint's keys up to a revision.
            client: hash_kv(HashKvRequest) -> HashKvResponse,
        }
        Snapshot {
            name: "Snapshot", kind: ServerStream, json: ["maintenance/snapshot"],
            rules: Rules {
                keys: Keys::Any,
                permission: Permission::Root,
                recheck: Recheck::Responses,
                memory: Memory::Own,
                audit: RequestType::Maintenance,
                ..REPORT
            },
        }
        MoveLeader {
            name: "MoveLeader", kind: Unary, json: ["maintenance/transfer-leadership"],
            rules: Rules { quorum: Quorum::None, ..CHANGE_CLUSTER },
            /// Transfers leadership. The endpoint must be the leader.
            client: move_leader(MoveLeaderRequest) -> MoveLeaderResponse,
        }
        Downgrade {
            name: "Downgrade", kind: Unary, json: ["maintenance/downgrade"],
            rules: CHANGE_CLUSTER,
            /// Validates, enables or cancels a downgrade.
            client: downgrade(DowngradeRequest) -> DowngradeResponse,
        }
    }
    Auth "etcdserverpb.Auth" via auth_client::AuthClient in etcdserverpb {
        AuthEnable {
            name: "AuthEnable", kind: Unary, json: ["auth/enable"],
            rules: CHANGE_ACCESS,
            /// Enables authentication.
            client: auth_enable(AuthEnableRequest) -> AuthEnableResponse,
        }
        AuthDisable {
            name: "AuthDisable", kind: Unary, json: ["auth/disable"],
            rules: CHANGE_ACCESS,
            /// Disables authentication.
            client: auth_disable(AuthDisableRequest) -> AuthDisableResponse,
        }
        AuthStatus {
            name: "AuthStatus", kind: Unary, json: ["auth/status"],
            rules: Rules { permission: Permission::Anyone, audit: RequestType::Read, ..READ_ACCESS },
            /// Returns whether authentication is enabled.
            client: auth_status(AuthStatusRequest) -> AuthStatusResponse,
        }
        Authenticate {
            name: "Authenticate", kind: Unary, json: ["auth/authenticate"],
            rules: Rules {
                permission: Permission::Anyone,
                audit: RequestType::Login,
                learners: Learners::Served,
                ..READ_ACCESS
            },
        }
        UserAdd {
            name: "UserAdd", kind: Unary, json: ["auth/user/add"],
            rules: CHANGE_ACCESS,
        }
        UserGet {
            name: "UserGet", kind: Unary, json: ["auth/user/get"],
            rules: Rules { permission: Permission::User, ..READ_ACCESS },
            /// Returns a user's roles.
            client: user_get(AuthUserGetRequest) -> AuthUserGetResponse,
        }
        UserList {
            name: "UserList", kind: Unary, json: ["auth/user/list"],
            rules: READ_ACCESS,
            /// Lists the users.
            client: user_list(AuthUserListRequest) -> AuthUserListResponse,
        }
        UserDelete {
            name: "UserDelete", kind: Unary, json: ["auth/user/delete"],
            rules: CHANGE_ACCESS,
            /// Deletes a user.
            client: user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse,
        }
        UserChangePassword {
            name: "UserChangePassword", kind: Unary, json: ["auth/user/changepw"],
            rules: CHANGE_ACCESS,
        }
        UserGrantRole {
            name: "UserGrantRole", kind: Unary, json: ["auth/user/grant"],
            rules: CHANGE_ACCESS,
            /// Grants a role to a user.
            client: user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse,
        }
        UserRevokeRole {
            name: "UserRevokeRole", kind: Unary, json: ["auth/user/revoke"],
            rules: CHANGE_ACCESS,
            /// Revokes a role from a user.
            client: user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse,
        }
        RoleAdd {
            name: "RoleAdd", kind: Unary, json: ["auth/role/add"],
            rules: CHANGE_ACCESS,
            /// Adds a role.
            client: role_add(AuthRoleAddRequest) -> AuthRoleAddResponse,
        }
        RoleGet {
            name: "RoleGet", kind: Unary, json: ["auth/role/get"],
            rules: Rules { permission: Permission::User, namespace: Namespace::FullNames, ..READ_ACCESS },
            /// Returns a role's permissions.
            client: role_get(AuthRoleGetRequest) -> AuthRoleGetResponse,
        }
        RoleList {
            name: "RoleList", kind: Unary, json: ["auth/role/list"],
            rules: READ_ACCESS,
            /// Lists the roles.
            client: role_list(AuthRoleListRequest) -> AuthRoleListResponse,
        }
        RoleDelete {
            name: "RoleDelete", kind: Unary, json: ["auth/role/delete"],
            rules: CHANGE_ACCESS,
            /// Deletes a role.
            client: role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse,
        }
        RoleGrantPermission {
            name: "RoleGrantPermission", kind: Unary, json: ["auth/role/grant"],
            rules: Rules {
                keys: Keys::Request,
                effect: Effect::Steps,
                namespace: Namespace::FullNames,
                ..CHANGE_ACCESS
            },
            /// Grants a permission to a role.
            client: role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse,
        }
        RoleRevokePermission {
            name: "RoleRevokePermission", kind: Unary, json: ["auth/role/revoke"],
            rules: Rules { keys: Keys::Request, namespace: Namespace::FullNames, ..CHANGE_ACCESS },
            /// Revokes a permission from a role.
            client: role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse,
        }
    }
    Lock "v3lockpb.Lock" via lock_client::LockClient in v3lockpb {
        Lock {
            name: "Lock", kind: Unary, json: ["lock/lock"],
            rules: JOIN_QUEUE,
            /// Acquires a lock through the server. [`crate::Mutex`] also survives a lost connection.
            client: lock(LockRequest) -> LockResponse,
        }
        Unlock {
            name: "Unlock", kind: Unary, json: ["lock/unlock"],
            rules: WRITE_KEYS,
            /// Releases a lock.
            client: unlock(UnlockRequest) -> UnlockResponse,
        }
    }
    Election "v3electionpb.Election" via election_client::ElectionClient in v3electionpb {
        Campaign {
            name: "Campaign", kind: Unary, json: ["election/campaign"],
            rules: JOIN_QUEUE,
            /// Campaigns through the server. [`crate::Election`] also survives a lost connection.
            client: campaign(CampaignRequest) -> CampaignResponse,
        }
        Proclaim {
            name: "Proclaim", kind: Unary, json: ["election/proclaim"],
            rules: Rules {
                recheck: Recheck::Steps,
                quota: Quota::Space,
                effect: Effect::Steps,
                ..WRITE_KEYS
            },
            /// Changes the leader's proclaimed value.
            client: proclaim(ProclaimRequest) -> ProclaimResponse,
        }
        Leader {
            name: "Leader", kind: Unary, json: ["election/leader"],
            rules: Rules { keys: Keys::Queue, ..READ_KEYS },
            /// Returns the leader.
            client: leader(LeaderRequest) -> LeaderResponse,
        }
        Observe {
            name: "Observe", kind: Subscription, json: ["election/observe"],
            rules: Rules {
                keys: Keys::Queue,
                recheck: Recheck::Responses,
                memory: Memory::Streamed,
                ..READ_KEYS
            },
        }
        Resign {
            name: "Resign", kind: Unary, json: ["election/resign"],
            rules: WRITE_KEYS,
            /// Resigns from leadership.
            client: resign(ResignRequest) -> ResignResponse,
        }
    }
    Console "quorate.console.v1.Console" via console_client::ConsoleClient in quorate::console::v1 {
        ConsoleOverview {
            name: "Overview", kind: Unary, json: ["console/overview"],
            rules: REPORT,
        }
        ConsoleTree {
            name: "Tree", kind: Unary, json: ["console/tree"],
            rules: EXPLORE_KEYS,
            /// Returns the children of a prefix.
            client: tree(TreeRequest) -> TreeResponse,
        }
        ConsoleValue {
            name: "Value", kind: Unary, json: ["console/value"],
            rules: EXPLORE_KEYS,
            /// Returns a version of a key, decoded for display.
            client: value(ValueRequest) -> ValueResponse,
        }
        ConsoleSearch {
            name: "Search", kind: ServerStream, json: ["console/search"],
            rules: Rules { recheck: Recheck::Responses, memory: Memory::Own, ..EXPLORE_KEYS },
            /// Searches keys and values.
            client: search(SearchRequest) -> SearchResponse,
        }
        ConsoleHistory {
            name: "History", kind: ServerStream, json: ["console/history"],
            rules: Rules { recheck: Recheck::Responses, memory: Memory::Own, ..EXPLORE_KEYS },
            /// Returns the changes of a key or prefix, newest first.
            client: history(HistoryRequest) -> HistoryResponse,
        }
        ConsoleDiff {
            name: "Diff", kind: ServerStream, json: ["console/diff"],
            rules: Rules { recheck: Recheck::Responses, memory: Memory::Own, ..EXPLORE_KEYS },
            /// Returns the keys that differ between two revisions.
            client: diff(DiffRequest) -> DiffResponse,
        }
        ConsoleLocks {
            name: "Locks", kind: Unary, json: ["console/locks"],
            rules: EXPLORE_KEYS,
            /// Returns locks and elections.
            client: locks(LocksRequest) -> LocksResponse,
        }
        ConsoleSlowRequests {
            name: "SlowRequests", kind: Unary, json: ["console/slow-requests"],
            rules: REPORT,
            /// Returns the latest slow requests to the endpoint.
            client: slow_requests(SlowRequestsRequest) -> SlowRequestsResponse,
        }
    }
    Attribution "quorate.attribution.v1.Attribution"
        via attribution_client::AttributionClient in quorate::attribution::v1 {
        Authors {
            name: "Authors", kind: Unary, json: ["console/authors"],
            rules: Rules { keys: Keys::Request, ..REPORT },
            /// Returns the users and times of changes.
            #[doc(hidden)]
            client: authors(AuthorsRequest) -> AuthorsResponse,
        }
        Owners {
            name: "Owners", kind: Unary, json: ["console/owners"],
            rules: Rules { keys: Keys::Request, ..REPORT },
            /// Returns the owners of leases and leased keys.
            #[doc(hidden)]
            client: owners(OwnersRequest) -> OwnersResponse,
        }
        LeasedKeys {
            name: "LeasedKeys", kind: Unary, json: ["console/leased-keys"],
            rules: EXPLORE_KEYS,
            /// Returns the leased keys under a prefix.
            #[doc(hidden)]
            client: leased_keys(LeasedKeysRequest) -> LeasedKeysResponse,
        }
        Load {
            name: "Load", kind: Unary, json: ["console/load"],
            rules: REPORT,
            /// Returns the users and prefixes that cause the most load.
            #[doc(hidden)]
            client: load(LoadRequest) -> LoadResponse,
        }
        Sizes {
            name: "Sizes", kind: Unary, json: ["console/sizes"],
            rules: EXPLORE_KEYS,
            /// Returns the largest children of a prefix, including their history.
            #[doc(hidden)]
            client: sizes(SizesRequest) -> SizesResponse,
        }
        Watchers {
            name: "Watchers", kind: Unary, json: ["console/watchers"],
            rules: EXPLORE_KEYS,
            /// Returns the watchers of a key.
            #[doc(hidden)]
            client: watchers(WatchersRequest) -> WatchersResponse,
        }
        PreviewImport {
            name: "PreviewImport", kind: Unary, json: ["console/preview-import"],
            rules: REPORT,
        }
        PreviewRollback {
            name: "PreviewRollback", kind: Unary, json: ["console/preview-rollback"],
            rules: Rules { keys: Keys::Request, ..REPORT },
        }
        DescribeChange {
            name: "DescribeChange", kind: Unary, json: ["console/describe-change"],
            rules: REPORT,
            /// Returns the revisions that make up one change.
            #[doc(hidden)]
            client: describe_change(DescribeChangeRequest) -> DescribeChangeResponse,
        }
    }
    Sites "quorate.sites.v1.Sites" via sites_client::SitesClient in quorate::sites::v1 {
        SiteState {
            name: "State", kind: Unary, json: [],
            rules: REPORT,
        }
        SiteSwitch {
            name: "Switch", kind: Unary, json: [],
            rules: Rules { namespace: Namespace::Refused, quorum: Quorum::None, ..CHANGE_CLUSTER },
            /// Takes the next step of a switch to other voters. The endpoint must be the leader.
            client: switch(SwitchRequest) -> SwitchResponse,
        }
        SitePromote {
            name: "Promote", kind: Unary, json: [],
            rules: Rules { namespace: Namespace::Refused, quorum: Quorum::None, ..CHANGE_CLUSTER },
        }
    }
    Health "grpc.health.v1.Health" {
        HealthCheck {
            name: "Check", kind: Unary, json: [],
            rules: PUBLIC,
        }
        HealthList {
            name: "List", kind: Unary, json: [],
            rules: PUBLIC,
        }
        HealthWatch {
            name: "Watch", kind: Subscription, json: [],
            rules: Rules { memory: Memory::Streamed, ..PUBLIC },
        }
    }
    Reflection "grpc.reflection.v1.ServerReflection" {
        Reflect {
            name: "ServerReflectionInfo", kind: BidiStream, json: [],
            rules: Rules { memory: Memory::Streamed, quota: Quota::Bytes, ..PUBLIC },
        }
    }
    ReflectionAlpha "grpc.reflection.v1alpha.ServerReflection" {
        ReflectAlpha {
            name: "ServerReflectionInfo", kind: BidiStream, json: [],
            rules: Rules { memory: Memory::Streamed, quota: Quota::Bytes, ..PUBLIC },
        }
    }
}

//! One row for each method. The columns are its [`Kind`], the fields of [`Rules`], and its paths in the JSON gateway, below
//! `/v3/`. No column has a default.

use super::Kind;
use super::rules::{
    Cache, Effect, Keys, Learners, Memory, Namespace, Permission, Quorum, Quota, Recheck, RequestType, Rules,
};

macro_rules! methods {
    ($($service:ident $service_name:literal { $(
        $method:ident $method_name:literal $kind:ident $keys:ident $permission:ident $recheck:ident $memory:ident
        $quota:ident $audit:ident $effect:ident $namespace:ident $cache:ident $quorum:ident $learners:ident
        [$($json_path:literal),*],
    )* })*) => {
        /// A gRPC service.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[doc(hidden)]
        #[non_exhaustive]
        pub enum RpcService { $($service,)* }

        /// An RPC method.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[doc(hidden)]
        #[non_exhaustive]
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
                const RULES: &[Rules] = &[$($(Rules {
                    keys: Keys::$keys,
                    permission: Permission::$permission,
                    recheck: Recheck::$recheck,
                    memory: Memory::$memory,
                    quota: Quota::$quota,
                    audit: RequestType::$audit,
                    effect: Effect::$effect,
                    namespace: Namespace::$namespace,
                    cache: Cache::$cache,
                    quorum: Quorum::$quorum,
                    learners: Learners::$learners,
                },)*)*];
                &RULES[self as usize]
            }
        }
    };
}

methods! {
    Kv "etcdserverpb.KV" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Range "Range"                               Unary        Request Keys       Never     Collected Requests Read        None   Prefixed  Kept    Request Served   ["kv/range"],
        Put "Put"                                   Unary        Request Keys       Never     Collected Space    Write       Atomic Prefixed  Keys    Always  Refused  ["kv/put"],
        Txn "Txn"                                   Unary        Request Keys       Never     Collected Space    Write       Atomic Prefixed  Keys    Request Refused  ["kv/txn"],
        DeleteRange "DeleteRange"                   Unary        Request Keys       Never     Collected Requests Write       Atomic Prefixed  Keys    Always  Refused  ["kv/deleterange"],
        Compact "Compact"                           Unary        None    Root       Never     Encoded   Requests Maintenance Atomic Refused   Cleared Always  Refused  ["kv/compaction"],
        RangeStream "RangeStream"                   ServerStream Request Keys       Responses Streamed  Requests Read        None   Refused   Kept    Request Served   [],
    }
    Watch "etcdserverpb.Watch" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Watch "Watch"                               BidiStream   Request Keys       Steps     Own       Bytes    Read        None   Prefixed  Kept    Always  Refused  ["watch"],
    }
    Lease "etcdserverpb.Lease" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        LeaseKeepAlive "LeaseKeepAlive"             BidiStream   None    User       Steps     Own       Bytes    Write       Steps  NoKeys    Kept    Leader  Refused  ["lease/keepalive"],
        LeaseGrant "LeaseGrant"                     Unary        None    User       Never     Encoded   Requests Write       Atomic NoKeys    Kept    Always  Refused  ["lease/grant"],
        LeaseRevoke "LeaseRevoke"                   Unary        Any     User       Never     Encoded   Requests Write       Atomic Prefixed  Cleared Always  Refused  ["lease/revoke", "kv/lease/revoke"],
        LeaseTimeToLive "LeaseTimeToLive"           Unary        None    User       Never     Encoded   Requests Read        None   Prefixed  Kept    Always  Refused  ["lease/timetolive", "kv/lease/timetolive"],
        LeaseLeases "LeaseLeases"                   Unary        None    User       Never     Encoded   Requests Read        None   NoKeys    Kept    None    Served   ["lease/leases", "kv/lease/leases"],
    }
    Cluster "etcdserverpb.Cluster" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        MemberAdd "MemberAdd"                       Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["cluster/member/add"],
        MemberRemove "MemberRemove"                 Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["cluster/member/remove"],
        MemberUpdate "MemberUpdate"                 Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["cluster/member/update"],
        MemberList "MemberList"                     Unary        None    User       Never     Encoded   Requests Read        None   NoKeys    Kept    Request Served   ["cluster/member/list"],
        MemberPromote "MemberPromote"               Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["cluster/member/promote"],
    }
    Maintenance "etcdserverpb.Maintenance" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Alarm "Alarm"                               Unary        None    User       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["maintenance/alarm"],
        Status "Status"                             Unary        None    User       Never     Encoded   Requests Read        None   NoKeys    Kept    None    Served   ["maintenance/status"],
        Defragment "Defragment"                     Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    None    Served   ["maintenance/defragment"],
        Hash "Hash"                                 Unary        None    Root       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["maintenance/hash"],
        HashKv "HashKV"                             Unary        None    Root       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["maintenance/hashkv"],
        Snapshot "Snapshot"                         ServerStream Any     Root       Responses Own       Requests Maintenance None   Refused   Kept    None    Served   ["maintenance/snapshot"],
        MoveLeader "MoveLeader"                     Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    None    Refused  ["maintenance/transfer-leadership"],
        Downgrade "Downgrade"                       Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys    Kept    Always  Refused  ["maintenance/downgrade"],
    }
    Auth "etcdserverpb.Auth" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        AuthEnable "AuthEnable"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/enable"],
        AuthDisable "AuthDisable"                   Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/disable"],
        AuthStatus "AuthStatus"                     Unary        None    Anyone     Never     Encoded   Requests Read        None   NoKeys    Kept    Always  Refused  ["auth/status"],
        Authenticate "Authenticate"                 Unary        None    Anyone     Never     Encoded   Requests Login       None   NoKeys    Kept    Always  Served   ["auth/authenticate"],
        UserAdd "UserAdd"                           Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/user/add"],
        UserGet "UserGet"                           Unary        None    User       Never     Encoded   Requests Permissions None   NoKeys    Kept    Always  Refused  ["auth/user/get"],
        UserList "UserList"                         Unary        None    Root       Never     Encoded   Requests Permissions None   NoKeys    Kept    Always  Refused  ["auth/user/list"],
        UserDelete "UserDelete"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/user/delete"],
        UserChangePassword "UserChangePassword"     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/user/changepw"],
        UserGrantRole "UserGrantRole"               Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/user/grant"],
        UserRevokeRole "UserRevokeRole"             Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/user/revoke"],
        RoleAdd "RoleAdd"                           Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/role/add"],
        RoleGet "RoleGet"                           Unary        None    User       Never     Encoded   Requests Permissions None   FullNames Kept    Always  Refused  ["auth/role/get"],
        RoleList "RoleList"                         Unary        None    Root       Never     Encoded   Requests Permissions None   NoKeys    Kept    Always  Refused  ["auth/role/list"],
        RoleDelete "RoleDelete"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys    Cleared Always  Refused  ["auth/role/delete"],
        RoleGrantPermission "RoleGrantPermission"   Unary        Request Root       Never     Encoded   Requests Permissions Steps  FullNames Cleared Always  Refused  ["auth/role/grant"],
        RoleRevokePermission "RoleRevokePermission" Unary        Request Root       Never     Encoded   Requests Permissions Atomic FullNames Cleared Always  Refused  ["auth/role/revoke"],
    }
    Lock "v3lockpb.Lock" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Lock "Lock"                                 Unary        Queue   Keys       Steps     Encoded   Space    Write       Steps  Prefixed  Cleared Always  Refused  ["lock/lock"],
        Unlock "Unlock"                             Unary        Request Keys       Never     Encoded   Requests Write       Atomic Prefixed  Cleared Always  Refused  ["lock/unlock"],
    }
    Election "v3electionpb.Election" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Campaign "Campaign"                         Unary        Queue   Keys       Steps     Encoded   Space    Write       Steps  Prefixed  Cleared Always  Refused  ["election/campaign"],
        Proclaim "Proclaim"                         Unary        Request Keys       Steps     Encoded   Space    Write       Steps  Prefixed  Cleared Always  Refused  ["election/proclaim"],
        Leader "Leader"                             Unary        Queue   Keys       Never     Encoded   Requests Read        None   Prefixed  Kept    Always  Refused  ["election/leader"],
        Observe "Observe"                           Subscription Queue   Keys       Responses Streamed  Requests Read        None   Prefixed  Kept    Always  Refused  ["election/observe"],
        Resign "Resign"                             Unary        Request Keys       Never     Encoded   Requests Write       Atomic Prefixed  Cleared Always  Refused  ["election/resign"],
    }
    Console "quorate.console.v1.Console" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        ConsoleOverview "Overview"                  Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/overview"],
        ConsoleTree "Tree"                          Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/tree"],
        ConsoleValue "Value"                        Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/value"],
        ConsoleSearch "Search"                      ServerStream Request Visible    Responses Own       Requests Read        None   Refused   Kept    None    Served   ["console/search"],
        ConsoleHistory "History"                    ServerStream Request Visible    Responses Own       Requests Read        None   Refused   Kept    None    Served   ["console/history"],
        ConsoleDiff "Diff"                          ServerStream Request Visible    Responses Own       Requests Read        None   Refused   Kept    None    Served   ["console/diff"],
        ConsoleLocks "Locks"                        Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/locks"],
        ConsoleSlowRequests "SlowRequests"          Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/slow-requests"],
    }
    Attribution "quorate.attribution.v1.Attribution" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Authors "Authors"                           Unary        Request User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/authors"],
        Owners "Owners"                             Unary        Request User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/owners"],
        LeasedKeys "LeasedKeys"                     Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/leased-keys"],
        Load "Load"                                 Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/load"],
        Sizes "Sizes"                               Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/sizes"],
        Watchers "Watchers"                         Unary        Request Visible    Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/watchers"],
        PreviewImport "PreviewImport"               Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/preview-import"],
        PreviewRollback "PreviewRollback"           Unary        Request User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/preview-rollback"],
        DescribeChange "DescribeChange"             Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   ["console/describe-change"],
    }
    Sites "quorate.sites.v1.Sites" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        SiteState "State"                           Unary        None    User       Never     Encoded   Requests Read        None   Refused   Kept    None    Served   [],
        SiteSwitch "Switch"                         Unary        None    Root       Never     Encoded   Requests Maintenance Atomic Refused   Kept    None    Refused  [],
        SitePromote "Promote"                       Unary        None    Root       Never     Encoded   Requests Maintenance Atomic Refused   Kept    None    Refused  [],
    }
    Health "grpc.health.v1.Health" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        HealthCheck "Check"                         Unary        None    Anyone     Never     Encoded   None     Read        None   NoKeys    Kept    None    Served   [],
        HealthList "List"                           Unary        None    Anyone     Never     Encoded   None     Read        None   NoKeys    Kept    None    Served   [],
        HealthWatch "Watch"                         Subscription None    Anyone     Never     Streamed  None     Read        None   NoKeys    Kept    None    Served   [],
    }
    Reflection "grpc.reflection.v1.ServerReflection" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        Reflect "ServerReflectionInfo"              BidiStream   None    Anyone     Never     Streamed  Bytes    Read        None   NoKeys    Kept    None    Served   [],
    }
    ReflectionAlpha "grpc.reflection.v1alpha.ServerReflection" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace cache   quorum  learners JSON
        ReflectAlpha "ServerReflectionInfo"         BidiStream   None    Anyone     Never     Streamed  Bytes    Read        None   NoKeys    Kept    None    Served   [],
    }
}

//! One row for each method. The columns are the fields of [`Rules`], and none has a default.

use super::Kind;
use super::rules::{Effect, Keys, Memory, Namespace, Permission, Quota, Recheck, RequestType, Rules};

macro_rules! methods {
    ($($service:ident $service_name:literal { $(
        $method:ident $method_name:literal $kind:ident $keys:ident $permission:ident $recheck:ident $memory:ident
        $quota:ident $audit:ident $effect:ident $namespace:ident,
    )* })*) => {
        /// A gRPC service.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Service { $($service,)* }

        /// An RPC method.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Method { $($($method,)*)* }

        impl Service {
            /// Finds a service by its full name.
            pub fn find(name: &str) -> Option<Service> {
                match name {
                    $($service_name => Some(Service::$service),)*
                    _ => None,
                }
            }

            /// Returns the full name, including the package.
            pub const fn name(self) -> &'static str {
                match self { $(Service::$service => $service_name,)* }
            }

            pub(super) fn methods(self) -> &'static [Method] {
                match self { $(Service::$service => &[$(Method::$method,)*],)* }
            }
        }

        impl Method {
            /// All methods, indexed by discriminant.
            pub const ALL: &[Method] = &[$($(Method::$method,)*)*];

            /// Returns the service of the method.
            pub const fn service(self) -> Service {
                match self { $($(Method::$method => Service::$service,)*)* }
            }

            /// Returns the name without the service.
            pub const fn name(self) -> &'static str {
                match self { $($(Method::$method => $method_name,)*)* }
            }

            /// Returns the streaming type.
            pub const fn kind(self) -> Kind {
                match self { $($(Method::$method => Kind::$kind,)*)* }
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
                },)*)*];
                &RULES[self as usize]
            }
        }
    };
}

methods! {
    Kv "etcdserverpb.KV" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Range "Range"                               Unary        Request Keys       Never     Collected Requests Read        None   Prefixed,
        Put "Put"                                   Unary        Request Keys       Never     Collected Space    Write       Atomic Prefixed,
        Txn "Txn"                                   Unary        Request Keys       Never     Collected Space    Write       Atomic Prefixed,
        DeleteRange "DeleteRange"                   Unary        Request Keys       Never     Collected Requests Write       Atomic Prefixed,
        Compact "Compact"                           Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        RangeStream "RangeStream"                   ServerStream Request Keys       Responses Streamed  Requests Read        None   Refused,
    }
    Watch "etcdserverpb.Watch" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Watch "Watch"                               BidiStream   Request Keys       Steps     Own       Bytes    Read        None   Prefixed,
    }
    Lease "etcdserverpb.Lease" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        LeaseKeepAlive "LeaseKeepAlive"             BidiStream   None    User       Steps     Own       Bytes    Write       Steps  NoKeys,
        LeaseGrant "LeaseGrant"                     Unary        None    User       Never     Encoded   Requests Write       Atomic NoKeys,
        LeaseRevoke "LeaseRevoke"                   Unary        Any     User       Never     Encoded   Requests Write       Atomic NoKeys,
        LeaseTimeToLive "LeaseTimeToLive"           Unary        None    User       Never     Encoded   Requests Read        None   Prefixed,
        LeaseLeases "LeaseLeases"                   Unary        None    User       Never     Encoded   Requests Read        None   NoKeys,
    }
    Cluster "etcdserverpb.Cluster" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        MemberAdd "MemberAdd"                       Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        MemberRemove "MemberRemove"                 Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        MemberUpdate "MemberUpdate"                 Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        MemberList "MemberList"                     Unary        None    User       Never     Encoded   Requests Read        None   NoKeys,
        MemberPromote "MemberPromote"               Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
    }
    Maintenance "etcdserverpb.Maintenance" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Alarm "Alarm"                               Unary        None    User       Never     Encoded   Requests Maintenance Atomic NoKeys,
        Status "Status"                             Unary        None    User       Never     Encoded   Requests Read        None   NoKeys,
        Defragment "Defragment"                     Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        Hash "Hash"                                 Unary        None    Root       Never     Encoded   Requests Read        None   NoKeys,
        HashKv "HashKV"                             Unary        None    Root       Never     Encoded   Requests Read        None   NoKeys,
        Snapshot "Snapshot"                         ServerStream Any     Root       Responses Own       Requests Maintenance None   FullNames,
        MoveLeader "MoveLeader"                     Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
        Downgrade "Downgrade"                       Unary        None    Root       Never     Encoded   Requests Maintenance Atomic NoKeys,
    }
    Auth "etcdserverpb.Auth" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        AuthEnable "AuthEnable"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        AuthDisable "AuthDisable"                   Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        AuthStatus "AuthStatus"                     Unary        None    Anyone     Never     Encoded   Requests Read        None   NoKeys,
        Authenticate "Authenticate"                 Unary        None    Anyone     Never     Encoded   Requests Login       None   NoKeys,
        UserAdd "UserAdd"                           Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        UserGet "UserGet"                           Unary        None    User       Never     Encoded   Requests Permissions None   NoKeys,
        UserList "UserList"                         Unary        None    Root       Never     Encoded   Requests Permissions None   NoKeys,
        UserDelete "UserDelete"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        UserChangePassword "UserChangePassword"     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        UserGrantRole "UserGrantRole"               Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        UserRevokeRole "UserRevokeRole"             Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        RoleAdd "RoleAdd"                           Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        RoleGet "RoleGet"                           Unary        None    User       Never     Encoded   Requests Permissions None   FullNames,
        RoleList "RoleList"                         Unary        None    Root       Never     Encoded   Requests Permissions None   NoKeys,
        RoleDelete "RoleDelete"                     Unary        None    Root       Never     Encoded   Requests Permissions Atomic NoKeys,
        RoleGrantPermission "RoleGrantPermission"   Unary        Request Root       Never     Encoded   Requests Permissions Steps  FullNames,
        RoleRevokePermission "RoleRevokePermission" Unary        Request Root       Never     Encoded   Requests Permissions Atomic FullNames,
    }
    Lock "v3lockpb.Lock" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Lock "Lock"                                 Unary        Queue   Keys       Steps     Encoded   Space    Write       Steps  FullNames,
        Unlock "Unlock"                             Unary        Request Keys       Never     Encoded   Requests Write       Atomic FullNames,
    }
    Election "v3electionpb.Election" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Campaign "Campaign"                         Unary        Queue   Keys       Steps     Encoded   Space    Write       Steps  FullNames,
        Proclaim "Proclaim"                         Unary        Request Keys       Steps     Encoded   Space    Write       Steps  FullNames,
        Leader "Leader"                             Unary        Queue   Keys       Never     Encoded   Requests Read        None   FullNames,
        Observe "Observe"                           Subscription Queue   Keys       Responses Streamed  Requests Read        None   FullNames,
        Resign "Resign"                             Unary        Request Keys       Never     Encoded   Requests Write       Atomic FullNames,
    }
    Console "quorate.console.v1.Console" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        ConsoleOverview "Overview"                  Unary        None    User       Never     Encoded   Requests Read        None   Refused,
        ConsoleTree "Tree"                          Unary        Request Visible    Never     Encoded   Requests Read        None   Refused,
        ConsoleValue "Value"                        Unary        Request Visible    Never     Encoded   Requests Read        None   Refused,
        ConsoleSearch "Search"                      ServerStream Request Visible    Responses Own       Requests Read        None   Refused,
        ConsoleHistory "History"                    ServerStream Request Visible    Responses Own       Requests Read        None   Refused,
        ConsoleDiff "Diff"                          ServerStream Request Visible    Responses Own       Requests Read        None   Refused,
        ConsoleLocks "Locks"                        Unary        Request Visible    Never     Encoded   Requests Read        None   Refused,
        ConsoleSlowRequests "SlowRequests"          Unary        None    User       Never     Encoded   Requests Read        None   Refused,
    }
    Health "grpc.health.v1.Health" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        HealthCheck "Check"                         Unary        None    Anyone     Never     Encoded   None     Read        None   NoKeys,
        HealthList "List"                           Unary        None    Anyone     Never     Encoded   None     Read        None   NoKeys,
        HealthWatch "Watch"                         Subscription None    Anyone     Never     Streamed  None     Read        None   NoKeys,
    }
    Reflection "grpc.reflection.v1.ServerReflection" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        Reflect "ServerReflectionInfo"              BidiStream   None    Anyone     Never     Streamed  Bytes    Read        None   NoKeys,
    }
    ReflectionAlpha "grpc.reflection.v1alpha.ServerReflection" {
        //                                          kind         keys    permission recheck   memory    quota    audit       effect namespace
        ReflectAlpha "ServerReflectionInfo"         BidiStream   None    Anyone     Never     Streamed  Bytes    Read        None   NoKeys,
    }
}

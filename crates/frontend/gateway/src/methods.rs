//! Table of all RPC methods, used for routing, metrics, and the checks before a handler.

/// Streaming type of a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// One request, one response.
    Unary,
    /// One request, any number of responses, then the end of the stream.
    ServerStream,
    /// One request, then responses until the client cancels. Terminated when the server drains.
    Subscription,
    /// Requests and responses until the client ends the stream. Terminated when the server drains.
    BidiStream,
}

impl Kind {
    /// Returns the `grpc_type` label of go-grpc-prometheus.
    pub fn label(self) -> &'static str {
        match self {
            Kind::Unary => "unary",
            Kind::ServerStream | Kind::Subscription => "server_stream",
            Kind::BidiStream => "bidi_stream",
        }
    }

    /// Returns whether the call lasts until one side ends it.
    pub fn is_long_lived(self) -> bool {
        matches!(self, Kind::Subscription | Kind::BidiStream)
    }
}

macro_rules! methods {
    ($($service:ident $service_name:literal { $($method:ident $method_name:literal $kind:ident,)* })*) => {
        /// A gRPC service.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Service { $($service,)* }

        /// An RPC method.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Method { $($($method,)*)* }

        impl Service {
            /// Finds a service by its full name.
            pub fn find(name: &str) -> Option<Service> {
                match name {
                    $($service_name => Some(Service::$service),)*
                    _ => None,
                }
            }

            /// Returns the full name, including the package.
            pub fn name(self) -> &'static str {
                match self { $(Service::$service => $service_name,)* }
            }

            fn methods(self) -> &'static [Method] {
                match self { $(Service::$service => &[$(Method::$method,)*],)* }
            }
        }

        impl Method {
            /// All methods, indexed by discriminant.
            pub const ALL: &[Method] = &[$($(Method::$method,)*)*];

            /// Returns the service of the method.
            pub fn service(self) -> Service {
                match self { $($(Method::$method => Service::$service,)*)* }
            }

            /// Returns the name without the service.
            pub fn name(self) -> &'static str {
                match self { $($(Method::$method => $method_name,)*)* }
            }

            /// Returns the streaming type.
            pub fn kind(self) -> Kind {
                match self { $($(Method::$method => Kind::$kind,)*)* }
            }
        }
    };
}

methods! {
    Kv "etcdserverpb.KV" {
        Range "Range" Unary,
        Put "Put" Unary,
        Txn "Txn" Unary,
        DeleteRange "DeleteRange" Unary,
        Compact "Compact" Unary,
        RangeStream "RangeStream" ServerStream,
    }
    Watch "etcdserverpb.Watch" {
        Watch "Watch" BidiStream,
    }
    Lease "etcdserverpb.Lease" {
        LeaseKeepAlive "LeaseKeepAlive" BidiStream,
        LeaseGrant "LeaseGrant" Unary,
        LeaseRevoke "LeaseRevoke" Unary,
        LeaseTimeToLive "LeaseTimeToLive" Unary,
        LeaseLeases "LeaseLeases" Unary,
    }
    Cluster "etcdserverpb.Cluster" {
        MemberAdd "MemberAdd" Unary,
        MemberRemove "MemberRemove" Unary,
        MemberUpdate "MemberUpdate" Unary,
        MemberList "MemberList" Unary,
        MemberPromote "MemberPromote" Unary,
    }
    Maintenance "etcdserverpb.Maintenance" {
        Alarm "Alarm" Unary,
        Status "Status" Unary,
        Defragment "Defragment" Unary,
        Hash "Hash" Unary,
        HashKv "HashKV" Unary,
        Snapshot "Snapshot" ServerStream,
        MoveLeader "MoveLeader" Unary,
        Downgrade "Downgrade" Unary,
    }
    Auth "etcdserverpb.Auth" {
        AuthEnable "AuthEnable" Unary,
        AuthDisable "AuthDisable" Unary,
        AuthStatus "AuthStatus" Unary,
        Authenticate "Authenticate" Unary,
        UserAdd "UserAdd" Unary,
        UserGet "UserGet" Unary,
        UserList "UserList" Unary,
        UserDelete "UserDelete" Unary,
        UserChangePassword "UserChangePassword" Unary,
        UserGrantRole "UserGrantRole" Unary,
        UserRevokeRole "UserRevokeRole" Unary,
        RoleAdd "RoleAdd" Unary,
        RoleGet "RoleGet" Unary,
        RoleList "RoleList" Unary,
        RoleDelete "RoleDelete" Unary,
        RoleGrantPermission "RoleGrantPermission" Unary,
        RoleRevokePermission "RoleRevokePermission" Unary,
    }
    Lock "v3lockpb.Lock" {
        Lock "Lock" Unary,
        Unlock "Unlock" Unary,
    }
    Election "v3electionpb.Election" {
        Campaign "Campaign" Unary,
        Proclaim "Proclaim" Unary,
        Leader "Leader" Unary,
        Observe "Observe" Subscription,
        Resign "Resign" Unary,
    }
    Console "quorate.console.v1.Console" {
        ConsoleOverview "Overview" Unary,
        ConsoleTree "Tree" Unary,
        ConsoleValue "Value" Unary,
        ConsoleSearch "Search" ServerStream,
        ConsoleHistory "History" ServerStream,
        ConsoleDiff "Diff" ServerStream,
        ConsoleLocks "Locks" Unary,
        ConsoleSlowRequests "SlowRequests" Unary,
    }
    Health "grpc.health.v1.Health" {
        HealthCheck "Check" Unary,
        HealthList "List" Unary,
        HealthWatch "Watch" Subscription,
    }
    Reflection "grpc.reflection.v1.ServerReflection" {
        Reflect "ServerReflectionInfo" BidiStream,
    }
    ReflectionAlpha "grpc.reflection.v1alpha.ServerReflection" {
        ReflectAlpha "ServerReflectionInfo" BidiStream,
    }
}

/// A path without a method. Contains grpc-go's error message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct UnknownMethod(pub String);

impl Method {
    /// Finds a method by its request path.
    pub fn find(path: &str) -> Result<Method, UnknownMethod> {
        let (service_name, name) = path
            .strip_prefix('/')
            .and_then(|path| path.rsplit_once('/'))
            .ok_or_else(|| UnknownMethod(format!("malformed method name: {path:?}")))?;
        let service = Service::find(service_name)
            .ok_or_else(|| UnknownMethod(format!("unknown service {service_name}")))?;
        service
            .methods()
            .iter()
            .copied()
            .find(|method| method.name() == name)
            .ok_or_else(|| UnknownMethod(format!("unknown method {name} for service {service_name}")))
    }

    /// Returns the request path.
    pub fn path(self) -> String {
        format!("/{}/{}", self.service().name(), self.name())
    }

    /// Returns whether the method's metrics exist before its first call, as in etcd.
    pub fn has_initial_metrics(self) -> bool {
        !matches!(
            self.service(),
            Service::Lock
                | Service::Election
                | Service::Console
                | Service::Reflection
                | Service::ReflectionAlpha
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_are_found_by_their_path() {
        for (number, method) in Method::ALL.iter().enumerate() {
            assert_eq!(*method as usize, number);
            assert_eq!(Method::find(&method.path()), Ok(*method));
        }
    }

    #[test]
    fn unknown_paths_have_grpc_gos_error_messages() {
        let text = |path| Method::find(path).unwrap_err().0;
        assert_eq!(text("/no.Such/Thing"), "unknown service no.Such");
        assert_eq!(
            text("/etcdserverpb.KV/Get"),
            "unknown method Get for service etcdserverpb.KV"
        );
        assert_eq!(text("nonsense"), "malformed method name: \"nonsense\"");
    }

    #[test]
    fn the_table_contains_all_methods_of_the_descriptors() {
        let pool = prost_reflect::DescriptorPool::decode(api::DESCRIPTORS).unwrap();
        for service in pool
            .services()
            .filter(|service| Service::find(service.full_name()).is_some())
        {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                let found = Method::find(&path).unwrap();
                assert_eq!(
                    found.kind() == Kind::Unary,
                    !method.is_server_streaming(),
                    "{path}"
                );
            }
        }
    }
}

//! Table of all RPC methods, used for routing, metrics, and the checks before a handler.

/// Streaming type of a method.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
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

            fn methods(self) -> &'static [Method] {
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

// One assertion for each method in proto/.
include!(concat!(env!("OUT_DIR"), "/declared.rs"));

/// Returns whether the table has a row with these names, and with these streams of requests and responses.
const fn is_declared(service: &str, name: &str, streams: (bool, bool)) -> bool {
    let mut row = 0;
    while row < Method::ALL.len() {
        let method = Method::ALL[row];
        if is_equal(method.service().name(), service) && is_equal(method.name(), name) {
            return matches!(
                (method.kind(), streams),
                (Kind::Unary, (false, false))
                    | (Kind::ServerStream | Kind::Subscription, (false, true))
                    | (Kind::BidiStream, (true, true))
            );
        }
        row += 1;
    }
    false
}

/// Compares texts at compile time, where `==` is not available.
const fn is_equal(a: &str, b: &str) -> bool {
    let (mut a, mut b) = (a.as_bytes(), b.as_bytes());
    while let ([first_a, rest_a @ ..], [first_b, rest_b @ ..]) = (a, b) {
        if *first_a != *first_b {
            return false;
        }
        (a, b) = (rest_a, rest_b);
    }
    a.is_empty() && b.is_empty()
}

/// A path without a method. Contains grpc-go's error message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnknownMethod(pub String);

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

    /// Fault: the check at compile time accepts every method.
    #[test]
    fn only_rows_of_the_table_are_declared() {
        assert!(is_declared("etcdserverpb.KV", "Put", (false, false)));
        assert!(!is_declared("etcdserverpb.KV", "Put", (false, true)));
        assert!(!is_declared("etcdserverpb.KV", "Puts", (false, false)));
        assert!(!is_declared("etcdserverpb.Lease", "Put", (false, false)));
    }
}

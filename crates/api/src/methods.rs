//! Table of all RPC methods, used for routing, metrics, and the checks before a handler.
//!
//! Each method in proto/ has one row in `table.rs`, with its [`Rules`]. Without the row, this crate does not compile.
//! It does not compile either if a row contradicts itself, such as a stream of keys whose permission is checked once.

mod presets;
mod rules;
mod table;

pub use rules::{
    Cache, Effect, Keys, Learners, Memory, Namespace, Permission, Quorum, Quota, Recheck, RequestType, Rules,
};
pub use table::{Rpc, RpcService};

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

// One assertion for each method in proto/.
include!(concat!(env!("OUT_DIR"), "/declared.rs"));

const _: () = {
    let mut row = 0;
    while row < Rpc::ALL.len() {
        check_row(Rpc::ALL[row]);
        row += 1;
    }
};

/// Panics if the fields of a row contradict each other.
const fn check_row(method: Rpc) {
    let rules = method.rules();
    let is_stream = !matches!(method.kind(), Kind::Unary);
    let is_public = matches!(rules.permission, Permission::Anyone);
    let names_keys = matches!(rules.keys, Keys::Request | Keys::Queue);
    assert!(
        !is_stream || is_public || !matches!(rules.recheck, Recheck::Never),
        "a stream can outlive the permission of its user, so it needs a recheck"
    );
    assert!(
        !matches!(rules.recheck, Recheck::Responses)
            || matches!(method.kind(), Kind::ServerStream | Kind::Subscription),
        "only the responses to a single request can be checked against its keys"
    );
    assert!(
        is_stream == matches!(rules.memory, Memory::Streamed | Memory::Own),
        "the memory of streams is charged in other ways than that of single responses"
    );
    assert!(
        names_keys || !matches!(rules.permission, Permission::Keys | Permission::Visible),
        "a permission for keys needs a request with keys"
    );
    assert!(
        !names_keys || !is_public && !matches!(rules.namespace, Namespace::NoKeys),
        "a request with keys needs a permission, and a rule for namespaces"
    );
    assert!(
        matches!(rules.effect, Effect::None) || !matches!(rules.audit, RequestType::Read),
        "a request that changes something must not be recorded as a read"
    );
    assert!(
        matches!(rules.cache, Cache::Kept) || !matches!(rules.effect, Effect::None),
        "only a request that changes something can outdate cached reads"
    );
    assert!(
        matches!(rules.learners, Learners::Refused)
            || matches!(rules.effect, Effect::None)
            || matches!(rules.quorum, Quorum::None),
        "learners change only their own state"
    );
}

/// Returns whether the table has a row with these names, and with these streams of requests and responses.
const fn is_declared(service: &str, name: &str, streams: (bool, bool)) -> bool {
    let mut row = 0;
    while row < Rpc::ALL.len() {
        let method = Rpc::ALL[row];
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

impl UnknownMethod {
    fn service(service: &str) -> UnknownMethod {
        UnknownMethod(format!("unknown service {service}"))
    }

    fn method(service: &str, name: &str) -> UnknownMethod {
        UnknownMethod(format!("unknown method {name} for service {service}"))
    }
}

/// Splits a request path into the names of its service and its method.
fn split_path(path: &str) -> Result<(&str, &str), UnknownMethod> {
    path.strip_prefix('/')
        .and_then(|path| path.rsplit_once('/'))
        .ok_or_else(|| UnknownMethod(format!("malformed method name: {path:?}")))
}

impl RpcService {
    /// Returns whether the service is turned off together with the console.
    pub fn belongs_to_console(self) -> bool {
        matches!(self, RpcService::Console | RpcService::Attribution)
    }
}

impl Rpc {
    /// Finds a method by its request path.
    pub fn find(path: &str) -> Result<Rpc, UnknownMethod> {
        let (service_name, name) = split_path(path)?;
        let service = RpcService::find(service_name).ok_or_else(|| UnknownMethod::service(service_name))?;
        service
            .methods()
            .iter()
            .copied()
            .find(|method| method.name() == name)
            .ok_or_else(|| UnknownMethod::method(service_name, name))
    }

    /// Returns the request path.
    pub fn path(self) -> String {
        format!("/{}/{}", self.service().name(), self.name())
    }

    /// Returns whether the method's metrics exist before its first call, as in etcd.
    pub fn has_initial_metrics(self) -> bool {
        use RpcService::{Auth, Cluster, Health, Kv, Lease, Maintenance, Watch};
        matches!(
            self.service(),
            Kv | Watch | Lease | Cluster | Maintenance | Auth | Health
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_are_found_by_their_path() {
        for (number, method) in Rpc::ALL.iter().enumerate() {
            assert_eq!(*method as usize, number);
            assert_eq!(Rpc::find(&method.path()), Ok(*method));
        }
    }

    #[test]
    fn unknown_paths_have_grpc_gos_error_messages() {
        let text = |path| Rpc::find(path).unwrap_err().0;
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

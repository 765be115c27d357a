//! The rules that each row of the table of methods has.

/// How the calls of a method are checked, counted and recorded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Rules {
    /// Keys that a call visits.
    pub keys: Keys,
    /// Permission that a caller needs while authentication is enabled.
    pub permission: Permission,
    /// Check of the permission after a call has begun.
    pub recheck: Recheck,
    /// Time at which responses are charged to the memory of their client.
    pub memory: Memory,
    /// Limits and quotas that a call counts for.
    pub quota: Quota,
    /// Type in the rules and records of the audit log.
    pub audit: RequestType,
    /// Changes that a call makes.
    pub effect: Effect,
    /// Treatment by a gRPC proxy with `--namespace`.
    pub namespace: Namespace,
    /// Effect on the reads that a gRPC proxy has cached.
    pub cache: Cache,
    /// Treatment by a member that has lost its leader, or lags far behind it.
    pub quorum: Quorum,
    /// Treatment by a learner.
    pub learners: Learners,
}

/// Keys that a call visits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Keys {
    /// None.
    None,
    /// Those in the fields `key`, `range_end` and `prefix` of the request, or of its parts.
    Request,
    /// The queue of a lock or election: all keys that begin with the field `name` and a slash.
    Queue,
    /// Any key, although the request names none: the whole store, or the keys of a lease.
    Any,
}

/// Permission that a caller needs while authentication is enabled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Permission {
    /// None, and no credentials.
    Anyone,
    /// Any user. Some requests need more, such as those for a lease with keys, or for another user.
    User,
    /// A user that may read some of the keys. Responses leave out the others.
    Visible,
    /// A user that may read or write all keys. The node checks this in the same step that reads or writes them.
    Keys,
    /// The role `root`.
    Root,
}

/// Check of the permission after a call has begun.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recheck {
    /// None: the call has one step, or needs no permission.
    Never,
    /// The handler checks each of its steps: a watcher, a renewal, or a read or write of a queue.
    Steps,
    /// The gateway checks before each response, if users or roles have changed.
    Responses,
}

/// Time at which responses are charged to the memory of their client. The charge ends when they have been sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Memory {
    /// When the only response has been encoded.
    Encoded,
    /// While its values are read from the store, because a small request can ask for gigabytes.
    Collected,
    /// When each response of a stream has been encoded.
    Streamed,
    /// The handler of the stream limits its memory itself.
    Own,
}

/// Limits and quotas that a call counts for. Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Quota {
    /// None. A client without a response to its health check would leave a healthy member.
    None,
    /// The client's bytes per second, and its open watches. etcd's client gives up all its watches, or its leases, if
    /// their stream is rejected.
    Bytes,
    /// The client's requests per second.
    Requests,
    /// The quotas of prefixes and users.
    Space,
}

/// Type of a request, for rules.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestType {
    /// Reads keys, leases, members or settings, or watches keys.
    Read,
    /// Changes keys or leases.
    Write,
    /// Exchanges a password for a token.
    Login,
    /// Changes users, roles or their permissions, or lists them.
    Permissions,
    /// Changes the cluster or its history, or copies the whole store.
    Maintenance,
}

impl RequestType {
    /// Returns the name in rules and records.
    pub fn name(self) -> &'static str {
        match self {
            RequestType::Read => "read",
            RequestType::Write => "write",
            RequestType::Login => "login",
            RequestType::Permissions => "permissions",
            RequestType::Maintenance => "maintenance",
        }
    }
}

/// Changes that a call makes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// None. A client can always repeat the call.
    None,
    /// One change, which happens completely or not at all.
    Atomic,
    /// Several changes. A call can fail after some of them.
    Steps,
}

/// Treatment of a method by a gRPC proxy with `--namespace`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Namespace {
    /// Forwarded: its messages contain no keys.
    NoKeys,
    /// The proxy adds its prefix to the keys of requests, and removes it from those of responses. A call that
    /// reaches keys through a lease is confined to those with the prefix.
    Prefixed,
    /// Forwarded with the full names of ranges: the permissions of roles, which belong to the whole cluster.
    FullNames,
    /// Rejected, because it would show or change keys outside the namespace, or their history.
    Refused,
}

/// Effect of a call on the reads that a gRPC proxy has cached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Cache {
    /// None.
    Kept,
    /// The proxy's handler of the method drops the reads of the keys in the request.
    Keys,
    /// The proxy drops all reads, because the call can change their results without naming the keys. For example, reads at
    /// compacted revisions must fail.
    Cleared,
}

/// Need of a method for a quorum. A member without one refuses such calls, so that their clients go to another member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Quorum {
    /// The gateway never refuses the method.
    None,
    /// The need depends on the request, so the handler checks it.
    Request,
    /// Refused without a leader, but served by a member that only lags.
    Leader,
    /// Refused without a leader, and by a member that lags. This includes watches, which would receive no events.
    Always,
}

/// Treatment of a method by a learner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Learners {
    /// Passed to the handler. That rejects linearizable reads itself, because only the handler decodes the request.
    Served,
    /// Rejected.
    Refused,
}

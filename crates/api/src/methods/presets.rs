//! The rules of typical methods. Each row of the table names one of them, and the fields in which it differs.

use super::rules::*;

/// Reads the keys that the request names.
pub(super) const READ_KEYS: Rules = Rules {
    keys: Keys::Request,
    permission: Permission::Keys,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Read,
    effect: Effect::None,
    namespace: Namespace::Prefixed,
    cache: Cache::Kept,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Changes the keys that the request names.
pub(super) const WRITE_KEYS: Rules = Rules {
    keys: Keys::Request,
    permission: Permission::Keys,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Write,
    effect: Effect::Atomic,
    namespace: Namespace::Prefixed,
    cache: Cache::Cleared,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Adds a key to the queue of a lock or an election, and waits for its turn.
pub(super) const JOIN_QUEUE: Rules = Rules {
    keys: Keys::Queue,
    permission: Permission::Keys,
    recheck: Recheck::Steps,
    memory: Memory::Encoded,
    quota: Quota::Space,
    audit: RequestType::Write,
    effect: Effect::Steps,
    namespace: Namespace::Prefixed,
    cache: Cache::Cleared,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Changes a lease, for any user.
pub(super) const CHANGE_LEASE: Rules = Rules {
    keys: Keys::None,
    permission: Permission::User,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Write,
    effect: Effect::Atomic,
    namespace: Namespace::NoKeys,
    cache: Cache::Kept,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Shows any user what one member knows, without keys. It also works without a quorum.
pub(super) const READ_STATE: Rules = Rules {
    keys: Keys::None,
    permission: Permission::User,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Read,
    effect: Effect::None,
    namespace: Namespace::NoKeys,
    cache: Cache::Kept,
    quorum: Quorum::None,
    learners: Learners::Served,
};

/// Changes the cluster, for root.
pub(super) const CHANGE_CLUSTER: Rules = Rules {
    keys: Keys::None,
    permission: Permission::Root,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Maintenance,
    effect: Effect::Atomic,
    namespace: Namespace::NoKeys,
    cache: Cache::Kept,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Shows users or roles, for root.
pub(super) const READ_ACCESS: Rules = Rules {
    keys: Keys::None,
    permission: Permission::Root,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Permissions,
    effect: Effect::None,
    namespace: Namespace::NoKeys,
    cache: Cache::Kept,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Changes users or roles, for root.
pub(super) const CHANGE_ACCESS: Rules = Rules {
    keys: Keys::None,
    permission: Permission::Root,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Permissions,
    effect: Effect::Atomic,
    namespace: Namespace::NoKeys,
    cache: Cache::Cleared,
    quorum: Quorum::Always,
    learners: Learners::Refused,
};

/// Like [`READ_STATE`], but the response can tell about keys, so a proxy with a namespace refuses the call.
pub(super) const REPORT: Rules = Rules {
    keys: Keys::None,
    permission: Permission::User,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Read,
    effect: Effect::None,
    namespace: Namespace::Refused,
    cache: Cache::Kept,
    quorum: Quorum::None,
    learners: Learners::Served,
};

/// Shows those keys of a range that the user may read, from one member's store.
pub(super) const EXPLORE_KEYS: Rules = Rules {
    keys: Keys::Request,
    permission: Permission::Visible,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::Requests,
    audit: RequestType::Read,
    effect: Effect::None,
    namespace: Namespace::Refused,
    cache: Cache::Kept,
    quorum: Quorum::None,
    learners: Learners::Served,
};

/// Describes the server to anyone, without limits.
pub(super) const PUBLIC: Rules = Rules {
    keys: Keys::None,
    permission: Permission::Anyone,
    recheck: Recheck::Never,
    memory: Memory::Encoded,
    quota: Quota::None,
    audit: RequestType::Read,
    effect: Effect::None,
    namespace: Namespace::NoKeys,
    cache: Cache::Kept,
    quorum: Quorum::None,
    learners: Learners::Served,
};

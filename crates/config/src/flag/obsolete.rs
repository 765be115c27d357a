//! Settings of older versions of etcd that have no successor. They are accepted with a warning.

use super::{IGNORED, IGNORED_KEYS, Kind};

/// Flags of etcd 3.5 for the v2 API.
const FLAGS: &[(&str, Kind)] = &[
    ("enable-v2", Kind::Bool),
    ("experimental-enable-v2v3", Kind::Text),
    ("proxy", Kind::Text),
    ("proxy-dial-timeout", Kind::Unsigned),
    ("proxy-failure-wait", Kind::Unsigned),
    ("proxy-read-timeout", Kind::Unsigned),
    ("proxy-refresh-interval", Kind::Unsigned),
    ("proxy-write-timeout", Kind::Unsigned),
];

/// Keys that etcd 3.5 no longer reads, and what replaces them.
const KEYS: &[(&str, &str)] = &[
    ("ca-file", "client-transport-security.trusted-ca-file"),
    (
        "client-transport-security.ca-file",
        "client-transport-security.trusted-ca-file",
    ),
    ("debug", "log-level"),
    (
        "experimental-backend-bbolt-freelist-type",
        "backend-bbolt-freelist-type",
    ),
    ("log-output", "log-outputs"),
    ("log-package-levels", "log-level"),
    ("peer-ca-file", "peer-transport-security.trusted-ca-file"),
    (
        "peer-transport-security.ca-file",
        "peer-transport-security.trusted-ca-file",
    ),
];

/// Returns the kind of the obsolete flag with this name.
pub(crate) fn find(name: &str) -> Option<Kind> {
    let listed = FLAGS.iter().find(|(flag, _)| *flag == name);
    let ancient = || IGNORED.contains(&name).then_some(Kind::Bool);
    listed.map(|(_, kind)| *kind).or_else(ancient)
}

/// Returns the key that replaces an obsolete one.
pub(crate) fn successor(key: &str) -> Option<&'static str> {
    KEYS.iter().find(|(old, _)| *old == key).map(|(_, new)| *new)
}

/// Returns the obsolete key as a warning names it, or `None` for another key.
pub(crate) fn describe_key(key: &str) -> Option<String> {
    if let Some(successor) = successor(key) {
        return Some(format!("key {key:?} (replaced by {successor:?})"));
    }
    (IGNORED_KEYS.contains(&key) || find(key).is_some()).then(|| format!("key {key:?}"))
}

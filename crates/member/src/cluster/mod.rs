//! The other members: their discovery, the traffic with them, and the checks of a cluster with etcd or other engines.

pub mod discover;
pub(crate) mod founders;
pub(crate) mod inherited_quota;
pub(crate) mod key_limit;
pub(crate) mod mixed_cluster;
pub(crate) mod outdated;
pub(crate) mod peer_access;
pub(crate) mod peer_urls;
pub(crate) mod preflight;
pub(crate) mod replica;
pub(crate) mod status_bridge;
pub(crate) mod voter_space;

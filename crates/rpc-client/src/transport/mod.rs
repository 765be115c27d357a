//! Connections to the endpoints of a cluster, and the choice among them. Knows no method of the API.

pub(crate) mod connection;
pub(crate) mod direct;
pub(crate) mod failover;
pub(crate) mod failure;
pub(crate) mod http1;
pub(crate) mod link;
pub(crate) mod pool;
pub(crate) mod tls;

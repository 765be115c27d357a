//! Connections to the endpoints of a cluster, and the choice among them. Knows no method of the API.

pub mod connection;
pub(crate) mod direct;
pub mod failover;
pub mod failure;
pub mod http1;
pub mod link;
pub mod pool;
pub mod tls;

//! Interface to etcd's own protocol between members, which the module `rafthttp` implements.

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Incoming;
use std::convert::Infallible;

/// Body of a response to a member that runs etcd.
pub(crate) type HttpBody = UnsyncBoxBody<Bytes, Infallible>;

/// Serves the requests of members that run etcd: `/raft…`, `/leases…` and `/members/…`.
///
/// Requests have a [`ConnectionHandle`](crate::ConnectionHandle) among their extensions.
pub(crate) trait EtcdProtocol: Send + Sync + 'static {
    /// Handles one request.
    fn serve(&self, request: Request<Incoming>) -> BoxFuture<'static, Response<HttpBody>>;
}

/// Returns whether only members that run etcd request this path.
pub(crate) fn is_etcd_path(path: &str) -> bool {
    path == "/raft"
        || path == "/leases"
        || ["/raft/", "/leases/", "/members/"]
            .iter()
            .any(|prefix| path.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_that_members_of_both_kinds_send_are_served_here() {
        for path in [
            "/raft",
            "/raft/stream/msgapp/1",
            "/leases/internal",
            "/members/hashkv",
        ] {
            assert!(is_etcd_path(path), "{path}");
        }
        for path in ["/members", "/version", "/rafts", "/", "/downgrade/enabled"] {
            assert!(!is_etcd_path(path), "{path}");
        }
    }
}

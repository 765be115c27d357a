//! Tells removed members that run etcd or an earlier version that they must stop.
//!
//! After `--force-new-cluster` they have another founding, or speak a protocol that is switched off. The usual response
//! would let them retry for ever, and meanwhile they can form a second cluster. Current versions read their removal from
//! this member's profile instead, and record it.

use super::service::Service;
use crate::http::foundings::{PROCESS, caller_of};
use crate::http::text;
use crate::identity::{Identity, REMOVED};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use http_body_util::Full;

/// Returns whether the sender of a request is such a member. Without a leader, this member may be the stale one.
pub(crate) fn is_sender(headers: &HeaderMap, Service { shared, local }: &Service) -> bool {
    let is_removed = |(cluster, member)| cluster == shared.identity.cluster && shared.is_removed(member);
    !headers.contains_key(PROCESS) && caller_of(headers).is_some_and(is_removed) && local.has_leader()
}

/// Returns the response to a request in etcd's protocol.
pub(crate) fn tell_etcd(path: &str, own: &Identity) -> Response<Full<Bytes>> {
    let status = match path.starts_with("/raft/stream/") {
        true => StatusCode::GONE,
        false => StatusCode::FORBIDDEN,
    };
    let mut response = text(status, format!("{REMOVED}\n"));
    // etcd compares the version before it looks at the status.
    if let Ok(version) = HeaderValue::try_from(&own.version) {
        response.headers_mut().insert("x-server-version", version);
    }
    response
}

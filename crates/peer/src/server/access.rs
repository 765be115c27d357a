//! Decides which requests reach their handlers. A path needs a proof unless [`EXCEPTIONS`] lists it.

use super::service::Service;
use crate::ConnectionHandle;
use crate::http::foundings::{self, caller_of};
use crate::http::{
    CAPABILITIES_PATH, HISTORY_QUOTA_PATH, STORE_ENGINE_PATH, STORE_FORMAT_PATH, join, keys, text,
};
use crate::identity::{CLUSTER_MISMATCH, REMOVED, TO};
use crate::proof::wire::{self, Standing, UNPROVEN};
use crate::snapshot::fetch;
use http::{Extensions, HeaderMap, Request, Response, StatusCode};
use hyper::body::Incoming;
use telemetry::rejections::Port;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

/// Who can use a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Access {
    Members,
    /// Anyone. The path changes nothing, and a process needs it before it can prove anything.
    Anyone,
    /// Anyone can ask, and the handler is told whether a member does.
    ByHandler,
}

/// The HTTP paths that need no proof.
const EXCEPTIONS: [(&str, Access); 12] = [
    (wire::PATH, Access::Anyone),
    ("/version", Access::Anyone),
    ("/members", Access::Anyone),
    ("/health", Access::Anyone),
    ("/downgrade/enabled", Access::Anyone),
    ("/raft/probing", Access::Anyone),
    (CAPABILITIES_PATH, Access::Anyone),
    (HISTORY_QUOTA_PATH, Access::Anyone),
    (STORE_ENGINE_PATH, Access::Anyone),
    (STORE_FORMAT_PATH, Access::Anyone),
    (foundings::PATH, Access::ByHandler),
    (join::JOIN_PATH, Access::ByHandler),
];

impl Access {
    pub(super) fn of(path: &str, is_grpc: bool) -> Access {
        let exception = EXCEPTIONS.iter().find(|(listed, _)| !is_grpc && *listed == path);
        exception.map_or(Access::Members, |(_, access)| *access)
    }
}

impl Service {
    /// Checks the proof of a request. Its connection then lasts only as long as the proof is accepted.
    pub(super) async fn standing(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
        is_http2: bool,
    ) -> Standing {
        let Some(authenticator) = &self.shared.authenticator else {
            return Standing::Member;
        };
        let Some(connection) = extensions.get::<ConnectionHandle>() else {
            return Standing::Stranger;
        };
        let mut claim = connection.recall(keys::claim_of(headers));
        // A connection of HTTP/2 buffers megabytes for the requests that wait.
        let is_admitted = match is_http2 {
            true => authenticator.admits_now(&mut claim),
            false => authenticator.admits(&mut claim).await,
        };
        match is_admitted && connection.remember(claim) {
            true => Standing::Member,
            false => Standing::Stranger,
        }
    }

    /// Records that a request on this connection was rejected.
    pub(super) fn record(&self, connection: Option<&ConnectionHandle>, reason: &str) {
        let address = connection.map_or("", ConnectionHandle::remote_addr);
        self.shared
            .rejections
            .record_connection(Port::Peer, address, reason);
    }

    /// Returns the response to a stranger. A member of another cluster and a removed one learn that instead.
    pub(super) fn refuse(&self, request: &Request<Incoming>, is_grpc: bool) -> Response<Body> {
        let (shared, headers) = (&self.shared, request.headers());
        let caller = caller_of(headers);
        let is_foreign = caller.is_some_and(|(cluster, _)| cluster != shared.identity.cluster);
        // With another founding, this member may be the one whose list is wrong.
        let is_removed = caller.is_some_and(|(_, member)| shared.is_removed(member))
            && !is_foreign
            && shared.check_founding(headers).is_ok();
        let (status, reason) = match (is_foreign, is_removed) {
            (true, _) => (StatusCode::PRECONDITION_FAILED, CLUSTER_MISMATCH),
            (_, true) if is_grpc || request.uri().path() == fetch::PATH => (StatusCode::GONE, REMOVED),
            // Not 403, by which etcd concludes that it was removed.
            _ => (StatusCode::UNAUTHORIZED, UNPROVEN),
        };
        let metadata = MetadataMap::from_headers(headers.clone());
        let mismatch = headers
            .contains_key(TO)
            .then(|| shared.identity.check(&metadata).err());
        let logged = mismatch.iter().flatten().next().map_or(reason, Status::message);
        self.record(request.extensions().get(), logged);
        if !is_grpc {
            return text(status, format!("{reason}\n")).map(Body::new);
        }
        match mismatch {
            Some(Some(mismatch)) => mismatch,
            _ if is_removed => Status::failed_precondition(REMOVED),
            _ => Status::unauthenticated(UNPROVEN),
        }
        .into_http()
    }
}

//! Requests from members that run etcd.

use crate::rafthttp::codec::headers::{self, Sender, TO_MISMATCH};
use crate::rafthttp::codec::message::Message;
use crate::rafthttp::codec::reasons;
use crate::rafthttp::codec::stream::{FRAME_BYTES_MAX, StreamKind};
use crate::rafthttp::remote_member::{Program, SUPPORTED_ETCD, is_supported};
use crate::rafthttp::requests::{
    HashHeader, HashRequest, HashResponse, LeaseInternalRequest, LeaseInternalResponse,
};
use crate::rafthttp::send::stream_body;
use crate::rafthttp::shared::Shared;
use crate::rafthttp::snapshot::receive_snapshot;
use crate::{ConnectionHandle, EtcdProtocol, HttpBody, LocalMember, members_to_json};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection, Revision};
use node::Handle;
use prost::Message as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Largest accepted body of a small request; etcd's limit for leases.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// Timeout for reading a body; etcd's timeout for reads on peer connections.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

const TEXT: &str = "text/plain; charset=utf-8";
const JSON: &str = "application/json";
const PROTOBUF: &str = "application/protobuf";

/// Serves members that run etcd.
pub(crate) struct Handler {
    pub(crate) shared: Arc<Shared>,
    pub(crate) local: Arc<LocalMember>,
}

impl EtcdProtocol for Handler {
    fn serve(&self, request: Request<Incoming>) -> BoxFuture<'static, Response<HttpBody>> {
        let (shared, local) = (self.shared.clone(), self.local.clone());
        Box::pin(async move {
            let response = route(&shared, &local, request).await;
            let mut response = response.unwrap_or_else(Refusal::into_response);
            headers::sign_response(response.headers_mut(), &shared.identity);
            response
        })
    }
}

/// Response to a request that was not carried out.
struct Refusal {
    status: StatusCode,
    reason: String,
}

impl Refusal {
    fn new(status: StatusCode, reason: impl Into<String>) -> Self {
        Self {
            status,
            reason: reason.into(),
        }
    }

    fn precondition(reason: &str) -> Self {
        Self::new(StatusCode::PRECONDITION_FAILED, reason)
    }

    fn into_response(self) -> Response<HttpBody> {
        response(self.status, TEXT, self.reason + "\n")
    }
}

type Outcome = Result<Response<HttpBody>, Refusal>;

async fn route(shared: &Arc<Shared>, local: &LocalMember, request: Request<Incoming>) -> Outcome {
    let path = request.uri().path().to_owned();
    let expected = match path.as_str() {
        "/raft/probing" | "/members/hashkv" => Method::GET,
        path if path.starts_with("/raft/stream/") => Method::GET,
        _ => Method::POST,
    };
    if *request.method() != expected {
        let mut response = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Method Not Allowed\n");
        if let Ok(allowed) = HeaderValue::try_from(expected.as_str()) {
            response.headers_mut().insert(ALLOW, allowed);
        }
        return Ok(response);
    }
    // The sender took this member for the etcd that ran here before. It will ask again what runs here.
    // This protocol does not carry the founding, so two members that run Quorate must not use it.
    if headers::is_from_quorate(request.headers()) && !(local.release)().is_empty() {
        return Err(Refusal::precondition("this member runs Quorate"));
    }
    match path.as_str() {
        "/raft/probing" => Ok(probe()),
        "/raft" => {
            let sender = accept(shared, &request, StatusCode::FORBIDDEN)?;
            let body = body(request, FRAME_BYTES_MAX as usize).await?;
            let message = Message::decode(body).map_err(|reason| {
                tracing::warn!(peer = %sender.member, reason, "rejected raft message");
                Refusal::new(StatusCode::BAD_REQUEST, "error unmarshalling raft message")
            })?;
            // Before raft answers, so that the answer takes etcd's protocol.
            if let Some(member) = shared.peer(sender.member) {
                member.set_program(Program::Etcd(sender.version));
            }
            shared.step(sender.member, vec![message]);
            Ok(response(StatusCode::NO_CONTENT, TEXT, Bytes::new()))
        }
        "/raft/snapshot" => {
            let sender = accept(shared, &request, StatusCode::FORBIDDEN)?;
            match receive_snapshot(shared, sender.member, request.into_body()).await {
                Ok(()) => Ok(response(StatusCode::NO_CONTENT, TEXT, Bytes::new())),
                Err(reason) => {
                    tracing::warn!(peer = %sender.member, reason, "failed to receive database snapshot");
                    Err(Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, reason))
                }
            }
        }
        "/leases" => renew_lease(local, body(request, REQUEST_BYTES_MAX).await?).await,
        "/leases/internal" => time_to_live(local, body(request, REQUEST_BYTES_MAX).await?).await,
        "/members/hashkv" => {
            check_cluster(shared, &request)?;
            hash_kv(local, &body(request, REQUEST_BYTES_MAX).await?).await
        }
        path => match (
            path.strip_prefix("/raft/stream/"),
            path.strip_prefix("/members/promote/"),
        ) {
            (Some(stream), _) => open_stream(shared, stream, &request),
            (_, Some(id)) => promote(local, id).await,
            _ => Err(Refusal::new(StatusCode::NOT_FOUND, "404 page not found")),
        },
    }
}

/// Returns the sender of a request if it belongs to this cluster and its version is supported.
fn identify(shared: &Shared, request: &Request<Incoming>) -> Result<Sender, Refusal> {
    let sender = headers::check(request.headers(), &shared.identity).map_err(|reason| {
        tracing::warn!(reason, "rejected request of a member that runs etcd");
        Refusal::precondition(reason)
    })?;
    if is_supported(sender.version) {
        return Ok(sender);
    }
    tracing::error!(
        peer = %sender.member, version = %sender.version,
        "rejected request of a member that runs etcd: mixed clusters need etcd {SUPPORTED_ETCD}"
    );
    Err(Refusal::precondition(headers::INCOMPATIBLE_VERSION))
}

/// Accepts the sender of a request unless it was removed from the cluster. It then gets the status `removed`.
fn accept(shared: &Arc<Shared>, request: &Request<Incoming>, removed: StatusCode) -> Result<Sender, Refusal> {
    let sender = identify(shared, request)?;
    if shared
        .inbox
        .get()
        .is_some_and(|inbox| inbox.is_removed(sender.member))
    {
        tracing::warn!(peer = %sender.member, "rejected request from removed member");
        return Err(Refusal::new(removed, reasons::REMOVED));
    }
    if let Some(connection) = request.extensions().get::<ConnectionHandle>() {
        connection.set_authenticated();
    }
    shared.add(sender.member, sender.peer_urls.clone(), true);
    Ok(sender)
}

/// Opens a stream to the member that requests it. `stream` is its name and the member's ID.
fn open_stream(shared: &Arc<Shared>, stream: &str, request: &Request<Incoming>) -> Outcome {
    let not_found = |reason: &'static str| Refusal::new(StatusCode::NOT_FOUND, reason);
    let (kind, id) = stream.split_once('/').ok_or_else(|| not_found("invalid path"))?;
    let kind = [StreamKind::Append, StreamKind::Message]
        .into_iter()
        .find(|known| known.name() == kind)
        .ok_or_else(|| not_found("invalid path"))?;
    let id = u64::from_str_radix(id, 16).map_err(|_| not_found("invalid from"))?;
    let sender = accept(shared, request, StatusCode::GONE)?;
    if sender.member.0 != id {
        return Err(not_found("invalid from"));
    }
    if !headers::is_addressed_to(request.headers(), &shared.identity) {
        tracing::warn!(peer = %sender.member, "rejected stream for another member");
        return Err(Refusal::precondition(TO_MISMATCH));
    }
    let member = shared
        .peer(sender.member)
        .ok_or_else(|| not_found("error sender not found"))?;
    tracing::debug!(peer = %sender.member, kind = kind.name(), "peer opened a stream");
    let connection = request.extensions().get::<ConnectionHandle>().cloned();
    let body = stream_body(member, shared.clone(), kind, sender.version, connection);
    Ok(Response::new(body))
}

fn check_cluster(shared: &Shared, request: &Request<Incoming>) -> Result<(), Refusal> {
    let cluster = request.headers().get("x-etcd-cluster-id");
    let ours = shared.identity.cluster.to_string();
    match cluster.is_none_or(|cluster| cluster.as_bytes() == ours.as_bytes()) {
        true => Ok(()),
        false => Err(Refusal::precondition(headers::CLUSTER_MISMATCH)),
    }
}

async fn renew_lease(local: &LocalMember, body: Bytes) -> Outcome {
    let request = pb::LeaseKeepAliveRequest::decode(body).map_err(|_| invalid_request())?;
    let renew = async |node: Handle| node.leases().renew_as_leader(&[LeaseId(request.id)]).await;
    let ttls = local.ask(renew).await.map_err(lease_error)?;
    match ttls.first().copied() {
        Some(ttl @ 1..) => {
            let answer = pb::LeaseKeepAliveResponse {
                id: request.id,
                ttl,
                ..Default::default()
            };
            Ok(response(StatusCode::OK, PROTOBUF, answer.encode_to_vec()))
        }
        _ => Err(lease_error(Rejection::LeaseNotFound)),
    }
}

async fn time_to_live(local: &LocalMember, body: Bytes) -> Outcome {
    let request = LeaseInternalRequest::decode(body)
        .ok()
        .and_then(|request| request.time_to_live)
        .ok_or_else(invalid_request)?;
    let find = async |node: Handle| node.leases().time_to_live_as_leader(request).await;
    let mut found = local.ask(find).await.map_err(lease_error)?;
    if found.ttl < 0 {
        return Err(lease_error(Rejection::LeaseNotFound));
    }
    // Without a header, the etcd that asked would panic.
    found.header.get_or_insert_default();
    let answer = LeaseInternalResponse {
        time_to_live: Some(found),
    };
    Ok(response(StatusCode::OK, PROTOBUF, answer.encode_to_vec()))
}

fn lease_error(rejection: Rejection) -> Refusal {
    let status = match rejection {
        Rejection::LeaseNotFound => StatusCode::NOT_FOUND,
        Rejection::Timeout => StatusCode::REQUEST_TIMEOUT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Refusal::new(status, rejection.message())
}

async fn hash_kv(local: &LocalMember, body: &Bytes) -> Outcome {
    let request: HashRequest = serde_json::from_slice(body).map_err(|_| invalid_request())?;
    let hash = async |node: Handle| {
        node.maintenance()
            .hash_kv_unchecked(Revision(request.revision))
            .await
    };
    let hash = local.ask(hash).await.map_err(|rejection| {
        // etcd compares the text without the prefix for clients.
        let reason = rejection.bare_message();
        Refusal::new(StatusCode::BAD_REQUEST, reason)
    })?;
    let answer = HashResponse {
        header: HashHeader {
            revision: hash.header.map_or(0, |header| header.revision),
        },
        hash: hash.hash,
        compact_revision: hash.compact_revision,
        hash_revision: hash.hash_revision,
    };
    let answer = serde_json::to_vec(&answer).map_err(|_| invalid_request())?;
    Ok(response(StatusCode::OK, JSON, answer))
}

async fn promote(local: &LocalMember, id: &str) -> Outcome {
    let id = id.parse().map_err(|_| {
        Refusal::new(
            StatusCode::NOT_FOUND,
            format!("member {id:.20} not found in cluster"),
        )
    })?;
    let promote = async |node: Handle| node.members().promote_as_leader(MemberId(id)).await;
    match local.ask(promote).await {
        Ok(promoted) => Ok(response(StatusCode::OK, JSON, members_to_json(promoted.members))),
        Err(rejection) => {
            let (status, reason) = reasons::refuse_promotion(rejection);
            Err(Refusal::new(status, reason))
        }
    }
}

/// Responds to a probe with which etcd measures round trips and differences between clocks.
fn probe() -> Response<HttpBody> {
    #[expect(clippy::disallowed_methods, reason = "the sender compares the clocks")]
    let now = SystemTime::now();
    let now = jiff::Timestamp::try_from(now).unwrap_or_default();
    let body = format!("{{\"OK\":true,\"Now\":\"{now}\"}}\n");
    response(StatusCode::OK, TEXT, body)
}

async fn body(request: Request<Incoming>, bytes_max: usize) -> Result<Bytes, Refusal> {
    let body = Limited::new(request.into_body(), bytes_max).collect();
    match tokio::time::timeout(BODY_TIMEOUT, body).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        _ => Err(Refusal::new(StatusCode::BAD_REQUEST, "error reading body")),
    }
}

fn invalid_request() -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, "error unmarshalling request")
}

fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<HttpBody> {
    let mut response = Response::new(Full::new(body.into()).boxed_unsync());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

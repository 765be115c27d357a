//! Requests of automatic member replacement. They use plain HTTP, because their sender may not have a member ID yet.
//!
//! ```text
//! POST /members/join     to a member: a JoinRequest, answered with a JoinResponse
//! GET  /members/empty    to a process with an empty data directory: its nonce
//! GET  /members/heard    to such a process: the clusters whose members have called it
//! ```

use super::foundings::caller_of;
use super::{TIMEOUT, call, call_with, json, read_body, text};
use crate::identity::{URLS, URLS_MAX};
use crate::proof::wire::{Standing, UNPROVEN};
use crate::{
    Authenticator, Connector, Demand, Error, IncomingConnection, JoinRequest, JoinResponse, LocalMember,
};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use startup::{Caller, StartupState};
use std::collections::BTreeSet;
use std::io;
use telemetry::rejections::{Port, Rejections};
use tokio::sync::Semaphore;

pub(crate) const JOIN_PATH: &str = "/members/join";
pub(crate) const EMPTY_PATH: &str = "/members/empty";
pub(crate) const HEARD_PATH: &str = "/members/heard";

/// Largest accepted request: a token and some URLs.
const REQUEST_BYTES_MAX: usize = 4 << 10;
/// Connections that a process without a member serves at the same time.
const CONNECTIONS_MAX: usize = 64;

/// Sends a request to the member at a peer URL, with a proof if the sender is a `member`.
pub async fn request_join(
    connector: &dyn Connector,
    member: Option<&Authenticator>,
    url: &str,
    request: &JoinRequest,
) -> Result<JoinResponse, Error> {
    let headers = match member {
        Some(member) => member.headers_for(url).await?,
        None => Vec::new(),
    };
    // Fails only for maps whose keys are not strings.
    let body = serde_json::to_vec(request).unwrap_or_default();
    Ok(
        call_with(connector, url, (JOIN_PATH, &headers), Some(body.into()))
            .await?
            .1,
    )
}

/// Fetches the nonce of the process at a peer URL. Fails unless that process has an empty data directory.
pub(crate) async fn nonce_of(connector: &dyn Connector, url: &str) -> Result<u64, Error> {
    Ok(call(connector, url, EMPTY_PATH, None).await?.1)
}

/// Serves the peer URLs of a process that is starting, until `incoming` ends or the future is dropped.
pub async fn serve_during_startup(
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
    startup_state: &StartupState,
) {
    let respond = |request: &Request<Incoming>| {
        let headers = request.headers();
        if let Some((cluster, member)) = caller_of(headers) {
            let urls = headers.get(URLS).or_else(|| headers.get("x-peerurls"));
            let urls = urls
                .and_then(|urls| urls.to_str().ok())
                .unwrap_or_default()
                .split(',');
            startup_state.on_call(Caller {
                cluster: cluster.0,
                member: member.0,
                peer_urls: urls
                    .filter(|url| !url.is_empty())
                    .take(URLS_MAX)
                    .map(str::to_owned)
                    .collect(),
            });
        }
        respond_as_empty(request, startup_state.nonce(), &startup_state.heard())
    };
    serve_without_member(incoming, || startup_state.is_empty(), respond).await;
}

fn respond_as_empty(
    request: &Request<Incoming>,
    nonce: Option<u64>,
    heard: &BTreeSet<u64>,
) -> Option<Response<Full<Bytes>>> {
    match request.uri().path() {
        EMPTY_PATH => nonce.map(|nonce| json(&nonce)),
        HEARD_PATH => Some(json(heard)),
        _ => None,
    }
}

/// Refuses the requests for which `respond` has no response. Unless `is_open`, connections are closed at once: members that
/// start together ask each other, and would wait for their timeouts.
pub(crate) async fn serve_without_member(
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
    is_open: impl Fn() -> bool + Sync,
    respond: impl Fn(&Request<Incoming>) -> Option<Response<Full<Bytes>>> + Sync,
) {
    let (is_open, respond) = (&is_open, &respond);
    // There is no member yet, so these only reach the log.
    let rejections = &Rejections::default();
    // Idle connections must leave room for other callers.
    let kept_alive = &Semaphore::new(CONNECTIONS_MAX / 2);
    let serve = |accepted: io::Result<IncomingConnection>| async move {
        let connection = match accepted {
            Ok(connection) if is_open() => connection,
            Ok(_) => return,
            Err(error) => return net::recover("peer", &error).await,
        };
        let service = hyper::service::service_fn(move |request: Request<Incoming>| {
            if !is_open() {
                return std::future::ready(Err(io::Error::from(io::ErrorKind::ConnectionAborted)));
            }
            std::future::ready(Ok(match respond(&request) {
                Some(response) => response,
                // A client of gRPC would take the text for a message.
                None if request.version() == http::Version::HTTP_2 => {
                    text(StatusCode::SERVICE_UNAVAILABLE, "")
                }
                None => text(StatusCode::SERVICE_UNAVAILABLE, "waiting to join a cluster\n"),
            }))
        });
        let exchange = async {
            let record = |error| rejections.record_handshake(Port::Peer, &connection.remote_addr, &error);
            let io = TokioIo::new(connection.handshake.await.map_err(record).ok()?);
            // Members call with HTTP/2.
            let mut builder = Builder::new(TokioExecutor::new());
            let permit = kept_alive.try_acquire();
            builder.http1().keep_alive(permit.is_ok());
            builder.serve_connection(io, service).await.ok()
        };
        // Errors are expected: the members still try to reach the previous owner of this address.
        let _ = tokio::time::timeout(TIMEOUT, exchange).await;
    };
    incoming.for_each_concurrent(CONNECTIONS_MAX, serve).await;
}

/// Handles `POST /members/join`. Calls `record` with the reason if the sender is rejected.
pub(crate) async fn respond(
    request: Request<Incoming>,
    local: &LocalMember,
    demand: Demand,
    standing: Standing,
    record: impl FnOnce(&str),
) -> Response<Full<Bytes>> {
    let body = read_body(request, REQUEST_BYTES_MAX).await;
    let result = match body.and_then(|body| serde_json::from_slice(&body).ok()) {
        Some(request @ JoinRequest::Admit { .. }) => local.join(request, demand != Demand::Nobody).await,
        Some(request) if standing == Standing::Member => local.join(request, false).await,
        Some(_) => Err(UNPROVEN.to_owned()),
        None => return text(StatusCode::BAD_REQUEST, "invalid join request\n"),
    };
    json(
        &result
            .inspect_err(|reason| record(reason))
            .unwrap_or_else(JoinResponse::Wait),
    )
}

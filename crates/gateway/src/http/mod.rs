//! HTTP endpoints other than gRPC.

mod access;
mod console;
pub(crate) mod content_encoding;
pub(crate) mod discovery;
mod health;
pub(crate) mod message;
mod metrics;
mod origin;
mod v2;

use crate::call::connection::Connection;
use crate::call::response_body::ResponseBody;
use crate::json;
use crate::socket::AllowedProtocols;
use crate::transport::body::client_body::ClientBody;
use crate::transport::request_path;
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::BodyExt;
use message::{body, method_not_allowed, not_found, text};
use std::time::Duration;

/// Handles a request that is not gRPC.
pub(crate) async fn handle(
    connection: &Connection,
    mut request: Request<ClientBody>,
) -> Response<ResponseBody> {
    request_path::unescape(&mut request);
    let uri = request.uri().clone();
    access::rewrite_legacy_path(&mut request);
    if let Some(rejection) = access::rejection(connection, &request) {
        drain_body(request.into_body()).await;
        return rejection;
    }
    let cors = access::cors(&connection.rpc_thread.shared.options, request.headers());
    let mut response = match request.method() {
        &Method::OPTIONS => text(StatusCode::OK, ""),
        _ => request_path::redirect_unclean(&uri, route(connection, request).await),
    };
    if let Some(cors) = cors {
        response.headers_mut().extend(cors);
    }
    response
}

/// Reads the rest of a small request body and discards it. HTTP/2 resets a stream whose response ends before the
/// request does, and curl then reports the reset instead of the response.
async fn drain_body(mut body: ClientBody) {
    const BYTES_MAX: usize = 64 << 10;
    const TIME_MAX: Duration = Duration::from_secs(1);
    let read = async {
        let mut bytes = 0;
        while let Some(Ok(frame)) = body.frame().await {
            bytes += frame.data_ref().map_or(0, Bytes::len);
            if bytes > BYTES_MAX {
                break;
            }
        }
    };
    // A slower client still gets the response.
    let _ = tokio::time::timeout(TIME_MAX, read).await;
}

async fn route(connection: &Connection, request: Request<ClientBody>) -> Response<ResponseBody> {
    let shared = &connection.rpc_thread.shared;
    let path = request.uri().path();
    let is_metrics_only = connection.client.protocols == AllowedProtocols::Metrics;
    // Scripts take any response to these as a sign that the member has joined. Calls of the API decide for themselves.
    let is_exempt = is_metrics_only || path.starts_with("/v3/") || console::is_console_path(path);
    if !is_exempt
        && !shared.opening.is_open()
        && let Err(status) = Box::pin(connection.wait_until_open(None)).await
    {
        return text(StatusCode::SERVICE_UNAVAILABLE, status.message().to_owned());
    }
    match path {
        "/metrics" => metrics::scrape(shared, request.headers()),
        "/health" => health::health(shared, request.method(), request.uri()).await,
        _ if path.starts_with("/livez") || path.starts_with("/readyz") => {
            health::probe(shared, request.method(), request.uri()).await
        }
        // The client port may require a certificate, which a browser lacks.
        _ if is_metrics_only && shared.options.console && console::is_console_path(path) => {
            console::manual(request.method(), path, request.headers())
        }
        _ if is_metrics_only => not_found(),
        "/version" => version(connection, request.method()),
        "/debug/vars" => metrics::debug_vars(),
        _ if shared.options.console && console::is_console_path(path) => {
            console::handle(request.method(), path, request.headers(), shared.options.json)
        }
        _ if shared.options.console && console::is_browser_at_root(path, request.headers()) => {
            console::handle(request.method(), path, request.headers(), shared.options.json)
        }
        _ if access::is_discovery_path(path) => discovery::handle(connection, request).await,
        _ if shared.options.json && path.starts_with("/v3/") && json::socket::is_upgrade(&request) => {
            json::socket::handle(connection, request).await
        }
        _ if shared.options.json && path.starts_with("/v3/") => json::handle(connection, request).await,
        _ if v2::is_v2_path(path) => v2::gone(path),
        _ => not_found(),
    }
}

/// Returns the versions of this server and of the cluster.
fn version(connection: &Connection, method: &Method) -> Response<ResponseBody> {
    if method != Method::GET {
        return method_not_allowed();
    }
    let shared = &connection.rpc_thread.shared;
    let versions = format!(
        "{{\"etcdserver\":\"{}\",\"etcdcluster\":\"{}\",\"storage\":\"{}\"}}",
        shared.options.version,
        shared.node.cluster_version().as_deref().unwrap_or("not_decided"),
        shared.node.storage_version().as_deref().unwrap_or("unknown"),
    );
    body(StatusCode::OK, "application/json", versions)
}

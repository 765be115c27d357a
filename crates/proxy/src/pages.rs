//! Pages for HTTP clients: metrics and health, of the proxy and of the cluster.

use crate::call::unary::Call;
use crate::proxy::Proxy;
use crate::services::kv;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri};
use http_body_util::Full;
use model::Rejection;
use model::pb::etcdserverpb::RangeRequest;
use std::sync::Arc;
use std::time::Duration;
use tonic::body::Body;
use tonic::{Code, Status};

/// Time for the cluster to respond to a read, and to a watch. Both are etcd's.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for a member to send its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);
const METRICS_TYPE: &str = "text/plain; version=0.0.4";

/// Handles a request that is not a gRPC call.
pub(crate) async fn respond(
    proxy: &Arc<Proxy>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response<Body> {
    let path = uri.path();
    // Health checks of load balancers.
    if method == Method::OPTIONS && path == "*" {
        return page(StatusCode::OK, "text/plain", "");
    }
    if !matches!(path, "/metrics" | "/health" | "/proxy/metrics" | "/proxy/health") {
        return page(StatusCode::NOT_FOUND, "text/plain", "404 page not found\n");
    }
    if method != Method::GET && path.ends_with("/health") {
        return page(
            StatusCode::METHOD_NOT_ALLOWED,
            "text/plain",
            "Method Not Allowed\n",
        );
    }
    match path {
        "/metrics" => match tokio::time::timeout(METRICS_TIMEOUT, cluster_metrics(proxy)).await {
            Ok(Ok(text)) => metrics(&headers, text),
            Ok(Err(error)) => failure(&format!("cannot get the metrics of a member: {error}")),
            Err(_) => failure("a member did not send its metrics in time"),
        },
        "/proxy/metrics" => match proxy.scrape() {
            Ok(text) => metrics(&headers, text),
            Err(error) => failure(&error.to_string()),
        },
        "/proxy/health" => health(check_proxy(proxy).await),
        _ => health(check_cluster(proxy).await),
    }
}

fn page(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn metrics(request: &HeaderMap, text: String) -> Response<Body> {
    let (body, headers) = gateway::encode_page(request, text);
    let mut response = page(StatusCode::OK, METRICS_TYPE, body);
    response.headers_mut().extend(headers);
    response
}

fn failure(reason: &str) -> Response<Body> {
    tracing::warn!(reason, "cannot serve metrics");
    page(
        StatusCode::INTERNAL_SERVER_ERROR,
        "text/plain",
        format!("{reason}\n"),
    )
}

fn health(result: Result<(), String>) -> Response<Body> {
    match result {
        Ok(()) => page(
            StatusCode::OK,
            "application/json",
            r#"{"health":"true","reason":""}"#,
        ),
        Err(reason) => {
            tracing::warn!(reason, "/health error");
            let body = serde_json::json!({ "health": "false", "reason": reason });
            page(
                StatusCode::SERVICE_UNAVAILABLE,
                "application/json",
                format!("{body}\n"),
            )
        }
    }
}

/// Checks that the cluster serves a linearizable read.
async fn check_cluster(proxy: &Arc<Proxy>) -> Result<(), String> {
    let request = RangeRequest {
        key: "a".into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let call = Call::new(proxy.clone(), api::methods::Rpc::Range, HeaderMap::new(), None);
    let read = kv::range(Arc::new(call), request);
    let result = tokio::time::timeout(READ_TIMEOUT, read)
        .await
        .unwrap_or_else(|_| Err(Status::deadline_exceeded("context deadline exceeded")));
    match result {
        Ok(_) => Ok(()),
        // The cluster is healthy, but requires a user.
        Err(error)
            if error.code() == Code::PermissionDenied
                || error.message() == Rejection::UserEmpty.message() =>
        {
            Ok(())
        }
        Err(error) => Err(format!("GET ERROR:{}", error.message())),
    }
}

/// Also checks that the proxy serves a watch.
async fn check_proxy(proxy: &Arc<Proxy>) -> Result<(), String> {
    check_cluster(proxy).await?;
    match tokio::time::timeout(WATCH_TIMEOUT, proxy.watches.check()).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(format!("WATCH ERROR:{}", error.message())),
        Err(_) => Err("WATCH TIMEOUT".to_owned()),
    }
}

/// Returns the metrics of the member that the proxy uses.
async fn cluster_metrics(proxy: &Proxy) -> std::io::Result<String> {
    rpc_client::metrics(
        proxy.upstream.failover().current().address(),
        proxy.upstream.options(),
    )
    .await
}

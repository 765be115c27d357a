//! Pages for HTTP clients: metrics and health, of the proxy and of the cluster.

use crate::kv;
use crate::proxy::Proxy;
use client::{Options, tls_config};
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, Limited};
use hyper_util::rt::TokioIo;
use model::Rejection;
use model::pb::etcdserverpb::RangeRequest;
use rustls::pki_types::ServerName;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::body::Body;
use tonic::{Code, Status};

/// Time for the cluster to respond to a read, and to a watch. Both are etcd's.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for a member to send its metrics.
const METRICS_TIMEOUT: Duration = Duration::from_secs(10);
/// Size of a member's metrics in bytes.
const METRICS_BYTES_MAX: usize = 16 << 20;
const METRICS_TYPE: &str = "text/plain; version=0.0.4";

/// Handles a request that is not a gRPC call.
pub async fn respond(proxy: &Arc<Proxy>, method: &Method, path: &str) -> Response<Body> {
    if !matches!(path, "/metrics" | "/health" | "/proxy/metrics" | "/proxy/health") {
        return page(StatusCode::NOT_FOUND, "text/plain", "404 page not found\n");
    }
    if method != Method::GET {
        return page(
            StatusCode::METHOD_NOT_ALLOWED,
            "text/plain",
            "Method Not Allowed\n",
        );
    }
    match path {
        "/metrics" => match tokio::time::timeout(METRICS_TIMEOUT, cluster_metrics(proxy)).await {
            Ok(Ok(text)) => page(StatusCode::OK, METRICS_TYPE, text),
            Ok(Err(error)) => failure(&format!("cannot get the metrics of a member: {error}")),
            Err(_) => failure("a member did not send its metrics in time"),
        },
        "/proxy/metrics" => match proxy.scrape() {
            Ok(text) => page(StatusCode::OK, METRICS_TYPE, text),
            Err(error) => failure(&error.to_string()),
        },
        "/proxy/health" => health(check_proxy(proxy).await),
        _ => health(check_cluster(proxy).await),
    }
}

fn page(status: StatusCode, content_type: &'static str, text: impl Into<String>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(text.into().into())));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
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
    let read = kv::range(proxy.clone(), tonic::Request::new(request));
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

type AnyError = Box<dyn Error + Send + Sync>;

/// Returns the metrics of the member that the proxy uses. etcd serves them over HTTP/1 only, without TLS.
async fn cluster_metrics(proxy: &Proxy) -> Result<String, AnyError> {
    let address = proxy.upstream.connection().address;
    let Options { tls, .. } = proxy.upstream.options();
    let (scheme, authority) = match address.split_once("://") {
        Some((scheme, authority)) => (scheme, authority.trim_end_matches('/')),
        None if tls.is_some() => ("https", &address[..]),
        None => ("http", &address[..]),
    };
    let request = Request::get("/metrics")
        .header(HOST, authority)
        .body(Empty::new())?;
    let stream = TcpStream::connect(authority).await?;
    if scheme != "https" {
        return fetch(stream, request).await;
    }
    let config = tls_config(&tls.clone().unwrap_or_default(), &["http/1.1"])?;
    let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(config)
        .connect(name, stream)
        .await?;
    fetch(stream, request).await
}

fn fetch<S>(stream: S, request: Request<Empty<bytes::Bytes>>) -> BoxFuture<'static, Result<String, AnyError>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    Box::pin(async {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        let driver = tokio::spawn(connection);
        let response = sender.send_request(request).await?;
        let body = Limited::new(response.into_body(), METRICS_BYTES_MAX)
            .collect()
            .await?;
        driver.abort();
        Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
    })
}

//! Listeners: connections, TLS, and the way of a request to its handler.

use crate::methods::CallEnd;
use crate::proxy::Proxy;
use crate::{forward, kv, members, pages};
use http::{Request, Response, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use model::KeyRange;
use model::pb::etcdserverpb::{WatchRequest, WatchResponse};
use prost::Message;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::body::Body;
use tonic::{Code, Status, server};
use tonic_prost::ProstCodec;
use tracing::{debug, info, warn};

/// Pause after a failure to accept, e.g. for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Time for a TLS handshake, and for the headers of an HTTP/1 request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes that requests may exceed `--max-send-bytes` by. The size is checked again, with an error that clients know.
const REQUEST_TOLERANCE: usize = 64 << 10;

/// Requests that a listener serves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Content {
    /// gRPC calls and pages.
    All,
    /// Metrics and health only.
    Pages,
}

/// Serves a listener. Never returns.
pub async fn serve(
    proxy: Arc<Proxy>,
    listener: TcpListener,
    tls: Option<Arc<tls::Server>>,
    content: Content,
) -> Infallible {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(accept(proxy.clone(), stream, tls.clone(), content));
            }
            Err(error) => {
                warn!(%error, "failed to accept connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn accept(proxy: Arc<Proxy>, stream: TcpStream, tls: Option<Arc<tls::Server>>, content: Content) {
    let _ = stream.set_nodelay(true);
    let Some(tls) = tls else {
        return connection(proxy, stream, content).await;
    };
    let handshake = TlsAcceptor::from(tls.config()).accept(stream);
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => connection(proxy, stream, content).await,
        Ok(Err(error)) => warn!(error = %tls::to_go_error(error), "rejected connection on client endpoint"),
        Err(_) => debug!("closed a connection whose TLS handshake timed out"),
    }
}

async fn connection<S>(proxy: Arc<Proxy>, stream: S, content: Content)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let limits = proxy.connections;
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HANDSHAKE_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits.streams_max)
        .keep_alive_interval(Some(limits.ping_interval).filter(|interval| !interval.is_zero()))
        .keep_alive_timeout(limits.ping_timeout);
    let service = service_fn(move |request: Request<Incoming>| {
        let proxy = proxy.clone();
        async move {
            let is_call = request
                .headers()
                .get(header::CONTENT_TYPE)
                .is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"));
            Ok::<_, Infallible>(match is_call && content == Content::All {
                true => call(proxy, request).await,
                false => pages::respond(&proxy, request.method(), request.uri().path()).await,
            })
        }
    });
    // Errors concern only the client, which may just have left.
    if let Err(error) = builder.serve_connection(TokioIo::new(stream), service).await {
        debug!(%error, "client connection ended with an error");
    }
}

/// Handles a gRPC call, counts it, and logs it if the options ask for it.
async fn call(proxy: Arc<Proxy>, request: Request<Incoming>) -> Response<Body> {
    let end = proxy.methods.begin(request.uri().path());
    if proxy.log_calls {
        info!(method = request.uri().path(), "received a gRPC call");
    }
    let response = route(proxy, request).await;
    match end {
        Some(end) => counted(response, end),
        None => response,
    }
}

async fn route(proxy: Arc<Proxy>, request: Request<Incoming>) -> Response<Body> {
    let path = request.uri().path();
    match path {
        "/etcdserverpb.KV/Range" => unary(proxy, request, kv::range).await,
        "/etcdserverpb.KV/Put" => unary(proxy, request, kv::put).await,
        "/etcdserverpb.KV/DeleteRange" => unary(proxy, request, kv::delete_range).await,
        "/etcdserverpb.KV/Txn" => unary(proxy, request, kv::txn).await,
        "/etcdserverpb.KV/Compact" => unary(proxy, request, kv::compact).await,
        "/etcdserverpb.KV/RangeStream" if !proxy.namespace.is_empty() => {
            Status::unimplemented("RangeStream is not supported by the gRPC proxy with a namespace")
                .into_http()
        }
        "/etcdserverpb.Watch/Watch" => {
            let watches = proxy.watches.clone();
            let service = tower::service_fn(move |request| watches.clone().serve(request));
            server::Grpc::new(ProstCodec::<WatchResponse, WatchRequest>::default())
                .streaming(service, request)
                .await
        }
        "/etcdserverpb.Lease/LeaseTimeToLive" if !proxy.namespace.is_empty() => {
            unary(proxy, request, kv::lease_time_to_live).await
        }
        "/etcdserverpb.Cluster/MemberList" => unary(proxy, request, members::list).await,
        _ => {
            let ranges = match changes_reads(path) {
                true => vec![KeyRange::all()],
                false => Vec::new(),
            };
            let _written = kv::Written::new(&proxy, ranges);
            match proxy.methods.find(path).cloned() {
                Some(method) if !method.client_streaming => {
                    forward::unary(&proxy, request, method.server_streaming).await
                }
                _ => forward::streaming(&proxy, request).await,
            }
        }
    }
}

/// Returns whether a forwarded call can change keys or permissions.
fn changes_reads(path: &str) -> bool {
    const SERVICES: [&str; 4] = [
        "/etcdserverpb.Auth/",
        "/etcdserverpb.Lease/LeaseRevoke",
        "/v3electionpb.Election/",
        "/v3lockpb.Lock/",
    ];
    path != "/etcdserverpb.Auth/Authenticate" && SERVICES.iter().any(|service| path.starts_with(service))
}

/// Decodes the message of a call, and encodes the response.
async fn unary<Q, A, F>(
    proxy: Arc<Proxy>,
    request: Request<Incoming>,
    handler: fn(Arc<Proxy>, tonic::Request<Q>) -> F,
) -> Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + Default + 'static,
    F: Future<Output = Result<A, Status>>,
{
    let bytes_max = proxy.upstream.options().request_bytes_max;
    let service = tower::service_fn(move |request: tonic::Request<Q>| {
        let response = handler(proxy.clone(), request);
        async { response.await.map(tonic::Response::new) }
    });
    server::Grpc::new(ProstCodec::<A, Q>::default())
        .max_decoding_message_size(bytes_max.saturating_add(REQUEST_TOLERANCE))
        .unary(service, request)
        .await
}

/// Counts the status at the end of the response: in the trailers, or in the headers if there is no message.
fn counted(response: Response<Body>, end: CallEnd) -> Response<Body> {
    let status = |headers: &http::HeaderMap| {
        let code = headers.get(Status::GRPC_STATUS)?;
        Some(Code::from_bytes(code.as_bytes()))
    };
    if let Some(code) = status(response.headers()) {
        end.record(code);
        return response;
    }
    // A client that leaves early never receives trailers.
    let mut end = EndOfCall(Some(end));
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            if let Some(code) = frame.trailers_ref().and_then(status) {
                end.record(code);
            }
            frame
        }))
    })
}

struct EndOfCall(Option<CallEnd>);

impl EndOfCall {
    fn record(&mut self, code: Code) {
        if let Some(end) = self.0.take() {
            end.record(code);
        }
    }
}

impl Drop for EndOfCall {
    fn drop(&mut self) {
        self.record(Code::Cancelled);
    }
}

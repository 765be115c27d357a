//! Serves another service than a node's behind the same transport, for example that of the gRPC proxy.

use crate::error::Error;
use crate::messages::{decoded_size, unary};
use crate::options::Options;
use crate::socket::Listener;
use crate::status::rejected;
use crate::transport::application::{Application, Handler};
use crate::transport::body::chunked_bytes::ChunkedBytes;
use crate::transport::body::client_body::ClientBody;
use crate::transport::body::grpc_frames::GrpcFrameParser;
use crate::transport::body::limited_body::LimitedBody;
use crate::transport::client::{Client, Phase, Transport};
use crate::transport::content_type::is_call;
use crate::transport::{proxied_certificate, refusal, request_path, threads};
use admission::memory::{CallCharge, Charge, ConnectionMemory, SMALL_BYTES};
use api::methods::{Effect, Kind, Rpc};
use api::outcome::Outcome;
use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, Full};
use model::Rejection;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use telemetry::rejections::Rejections;
use tonic::Status;
use tonic::body::Body;
use tower::{Service, ServiceExt};

/// How often the rejections that the log has left out are counted.
const UNNAMED_INTERVAL: Duration = Duration::from_secs(10);

/// Serves `service` until `shutdown` resolves, then drains like [`serve`](crate::serve()). Its clients have the limits of
/// a member's: on connections, frames, the size and time of requests, and the memory of requests and unread responses.
///
/// The service gets gRPC calls and other HTTP requests, on the RPC threads. It must tell them apart with
/// [`is_call`](crate::is_call), because the limits apply to those calls. The extensions of each request contain the
/// [`AllowedProtocols`](crate::AllowedProtocols) of its listener, and the `Arc<ConnectionMemory>` of its connection.
///
/// These options apply: `rpc_threads`, `request_bytes_max`, `client_memory_max`, `connections_max`,
/// `concurrent_streams_max`, `keepalive_interval`, `keepalive_timeout`, `ping_interval_min` and `drain_timeout`.
pub async fn serve_service<S>(
    options: Options,
    listeners: Vec<Listener>,
    service: S,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + Sync + 'static,
    S::Future: Send,
{
    let service = Arc::new(move |request| -> ResponseFuture {
        let response = service.clone().oneshot(request);
        Box::pin(async { response.await.unwrap_or_else(|never| match never {}) })
    });
    let threads = (0..options.rpc_threads.max(1)).map(|_| Forwarder(service.clone()));
    let threads = threads.collect();
    let rejections = Arc::new(Rejections::default());
    let transport = Transport::new(options, Arc::clone(&rejections));
    let certificates = Arc::clone(&transport.certificates);
    let shutdown = async {
        let mut shutdown = std::pin::pin!(shutdown);
        while tokio::time::timeout(UNNAMED_INTERVAL, &mut shutdown)
            .await
            .is_err()
        {
            rejections.log_unnamed();
            certificates.review(monitor::time_ms());
        }
    };
    threads::serve(transport, threads, listeners, 0, shutdown).await
}

type ResponseFuture = Pin<Box<dyn Future<Output = Response<Body>> + Send>>;

/// The service. Its type is erased, so that the transport is not compiled again for each caller.
#[derive(Clone)]
struct Forwarder(Arc<dyn Fn(Request<Body>) -> ResponseFuture + Send + Sync>);

struct Connection {
    service: Forwarder,
    client: Arc<Client>,
}

impl Application for Forwarder {
    type Handler = Connection;

    fn connect(&self, client: Arc<Client>) -> Connection {
        let service = self.clone();
        Connection { service, client }
    }
}

impl Handler for Connection {
    type Body = Body;

    async fn handle(&self, mut request: Request<ClientBody>) -> Response<Body> {
        request.extensions_mut().insert(self.client.protocols);
        request.extensions_mut().insert(Arc::clone(&self.client.memory));
        let response = self.call(request).await;
        response.unwrap_or_else(Status::into_http)
    }
}

impl Connection {
    async fn call(&self, mut request: Request<ClientBody>) -> Result<Response<Body>, Status> {
        let (memory, transport) = (&self.client.memory, &self.client.transport);
        if !is_call(&request) {
            request_path::unescape(&mut request);
            let uri = request.uri().clone();
            let response = (self.service.0)(request.map(Body::new)).await;
            return Ok(request_path::redirect_unclean(&uri, response));
        }
        let charge = memory.start_call()?;
        let method = Rpc::find(request.uri().path()).ok();
        // A newer server behind the service can have more methods.
        let kind = method.map_or(Kind::BidiStream, Rpc::kind);
        let (mut parts, body) = request.into_parts();
        if method == Some(Rpc::LeaseKeepAlive) {
            proxied_certificate::report(&self.client, &mut parts.headers);
        }
        let bytes_max = transport.options.message_bytes_max();
        let body = LimitedBody::new(body, &mut parts.headers, kind, bytes_max, Arc::clone(memory));
        let (body, _request_charge) = match kind {
            Kind::BidiStream => (Body::new(body), None),
            _ => read_whole(body, method, memory.limit()).await?,
        };
        let response = (self.service.0)(Request::from_parts(parts, body)).await;
        let mut phase = transport.phase.subscribe();
        let drained = async move {
            let _ = phase.wait_for(|phase| *phase != Phase::Serving).await;
        };
        Ok(response.map(|body| {
            Body::new(ChargedBody {
                body: Some(body),
                memory: Arc::clone(memory),
                _charge: charge,
                has_effect: method.is_none_or(|method| method.rules().effect != Effect::None),
                is_watch: method == Some(Rpc::Watch),
                drained: kind.is_long_lived().then(|| Box::pin(drained) as _),
                frames: GrpcFrameParser::default(),
                chunks: ChunkedBytes::default(),
            })
        }))
    }
}

/// Receives a request, and returns its charge, which the service would otherwise drop with the body.
async fn read_whole(
    mut body: LimitedBody<ClientBody>,
    method: Option<Rpc>,
    memory_limit: usize,
) -> Result<(Body, Option<Charge>), Status> {
    let (mut bytes, mut frames, mut messages) = (Vec::new(), GrpcFrameParser::default(), 0);
    while let Some(frame) = body.frame().await {
        let data = frame?.into_data().unwrap_or_default();
        messages += frames.feed(&data, usize::MAX).map_or(0, |stats| stats.messages);
        if messages > 1 {
            return Err(refusal::malformed(Status::internal(
                "grpc: received more than one message for a unary call",
            )));
        }
        bytes.extend_from_slice(&data);
    }
    if let (Some(method), Some(message)) = (method, bytes.get(unary::HEADER..)) {
        decoded_size::check(method, message, memory_limit)?;
    }
    Ok((Body::new(Full::new(Bytes::from(bytes))), body.take_charge()))
}

/// The responses of a call. Charges them until they have been sent.
struct ChargedBody {
    /// `None` after the server has ended the call.
    body: Option<Body>,
    memory: Arc<ConnectionMemory>,
    _charge: CallCharge,
    has_effect: bool,
    /// Events are charged while they are queued, and must not be refused afterwards.
    is_watch: bool,
    /// Ends a long-lived stream when the server drains.
    drained: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    frames: GrpcFrameParser,
    chunks: ChunkedBytes,
}

impl ChargedBody {
    /// Ends the call. Within a message, that is possible only with a reset.
    fn end(&mut self, status: Status) -> Result<Frame<Bytes>, Status> {
        self.body = None;
        if self.frames.partial_len() > 0 {
            return Err(status);
        }
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }

    fn send(&mut self, data: Bytes) -> Result<Frame<Bytes>, Status> {
        let charged = match self.is_watch && data.len() >= SMALL_BYTES {
            true => Ok(self.memory.transfer(data.len()).attach(data)),
            false => self.memory.track(data),
        };
        match charged {
            Ok(data) => {
                // Cannot fail, because responses have no size limit.
                let _ = self.frames.feed(&data, usize::MAX);
                Ok(Frame::data(self.chunks.start(data)))
            }
            // Clients resume their watches and renewals after this code.
            Err(status) if self.drained.is_some() => self.end(Status::unavailable(status.message())),
            Err(cause) if self.has_effect => self.end(Outcome::Applied.undelivered(cause)),
            Err(status) => self.end(status),
        }
    }
}

impl http_body::Body for ChargedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if let Some(chunk) = this.chunks.next() {
            return Poll::Ready(Some(Ok(Frame::data(chunk))));
        }
        let Some(body) = &mut this.body else {
            return Poll::Ready(None);
        };
        if this.frames.partial_len() == 0
            && let Some(drained) = &mut this.drained
            && drained.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Some(this.end(rejected(Rejection::Stopped))));
        }
        let frame = ready!(Pin::new(body).poll_frame(cx));
        Poll::Ready(frame.map(|frame| match frame?.into_data() {
            Ok(data) => this.send(data),
            Err(trailers) => Ok(trailers),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.chunks.is_empty() && self.body.as_ref().is_none_or(Body::is_end_stream)
    }
}

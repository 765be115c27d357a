//! Calls with one request and one response.
//!
//! All clients share the connections to the cluster, so no client may do anything that harms them. The proxy therefore
//! receives a response at once, however slowly the client reads, and does not pass on the cancellation of a short call:
//! a member closes a connection that resets too many streams.

use super::messages::{self, PREFIX_LEN};
use crate::proxy::Proxy;
use crate::upstream::{self, Connection, Lane, Retry};
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use api::methods::{Effect, Rpc, RpcService};
use api::status::rejected;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::Full;
use model::Rejection;
use parking_lot::Mutex;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// Time for a member to answer a call whose client has left. Longer than a member waits for a proposal.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(10);
/// Charged for a call in addition to what a member charges: its headers, its futures, and its stream to the cluster.
const STATE_BYTES: usize = 16 << 10;

/// The call of a client.
pub(crate) struct Call {
    /// The proxy that serves it.
    pub(crate) proxy: Arc<Proxy>,
    method: Rpc,
    /// The client's metadata for the cluster: token, version and trace.
    headers: HeaderMap,
    /// `None` for calls of the proxy itself.
    memory: Option<Arc<ConnectionMemory>>,
    /// Charge for the last response of the cluster. The transport charges the response to the client.
    charge: Mutex<Option<Charge>>,
}

/// Receives the request of a call, runs `handler` until the client's deadline, and returns its response. The handler
/// gets and returns messages with their prefix.
pub(crate) async fn serve<F>(
    proxy: Arc<Proxy>,
    method: Rpc,
    request: Request<Body>,
    handler: impl FnOnce(Arc<Call>, Bytes) -> F,
) -> Response<Body>
where
    F: Future<Output = Result<Bytes, Status>>,
{
    let (mut head, mut body) = request.into_parts();
    let timeout = head.headers.remove("grpc-timeout");
    let timeout = timeout.and_then(|value| http2::grpc_timeout(value.as_bytes()));
    let call = Arc::new(Call::new(proxy, method, head.headers, head.extensions.remove()));
    let response = async {
        let memory = call.memory.as_ref();
        let _state = memory.map(|memory| memory.charge(STATE_BYTES)).transpose()?;
        let request = receive_request(&call.proxy, &mut body).await?;
        handler(call, request).await.map(messages::response)
    };
    let response = match timeout {
        Some(timeout) => tokio::time::timeout(timeout, response).await,
        None => Ok(response.await),
    };
    let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("context deadline exceeded")));
    response.unwrap_or_else(Status::into_http)
}

/// Like [`serve`], for a handler of decoded messages.
pub(crate) async fn serve_decoded<Q, A, F>(
    proxy: Arc<Proxy>,
    method: Rpc,
    request: Request<Body>,
    handler: fn(Arc<Call>, Q) -> F,
) -> Response<Body>
where
    Q: Message + Default,
    A: Message,
    F: Future<Output = Result<A, Status>>,
{
    // Boxed, because the state of every call would have the size of the largest handler.
    Box::pin(serve(proxy, method, request, |call, request| async move {
        Ok(messages::encode(
            &handler(call, messages::decode(&request)?).await?,
        ))
    }))
    .await
}

/// Receives the only message of a client, with its prefix.
pub(crate) async fn receive_request(proxy: &Proxy, body: &mut Body) -> Result<Bytes, Status> {
    let received = messages::receive(body, |len| proxy.check_size(len)).await?;
    received
        .message
        .ok_or_else(|| Status::internal("grpc: the request has no complete message"))
}

impl Call {
    /// Creates a call with the client's headers. Drops those that belong to its connection.
    pub(crate) fn new(
        proxy: Arc<Proxy>,
        method: Rpc,
        mut headers: HeaderMap,
        memory: Option<Arc<ConnectionMemory>>,
    ) -> Call {
        headers.remove("grpc-accept-encoding");
        headers.remove(CONTENT_LENGTH);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(TE, HeaderValue::from_static("trailers"));
        Call {
            proxy,
            method,
            headers,
            memory,
            charge: Mutex::default(),
        }
    }

    /// Returns the caller's authentication token; empty without one.
    pub(crate) fn token(&self) -> Bytes {
        crate::watches::token(&self.headers)
    }

    /// Sends a request of the call's method to the cluster.
    pub(crate) async fn send<A: Message + Default>(
        &self,
        request: &impl Message,
        retry: Retry,
    ) -> Result<A, Status> {
        self.send_as(self.method, request, retry, |_| Ok(())).await
    }

    /// Sends a request of any method on behalf of the caller. An error of `check` counts as one of the member.
    pub(crate) async fn send_as<A: Message + Default>(
        &self,
        method: Rpc,
        request: &impl Message,
        retry: Retry,
        check: impl Fn(&A) -> Result<(), Status>,
    ) -> Result<A, Status> {
        let request = messages::encode(request);
        self.proxy.check_size(request.len() - PREFIX_LEN)?;
        let bytes_max = self.proxy.upstream.options().response_bytes_max;
        let (request, check) = (&request, &check);
        let attempt = |connection| async move {
            let response = self
                .attempt(connection, method, request, retry, bytes_max)
                .await?;
            let response = messages::decode(&response)?;
            check(&response).map(|()| response)
        };
        self.proxy.upstream.call_with(retry, attempt).await
    }

    /// Passes on a message with its prefix, and returns the response. Repeats it where that is safe.
    pub(crate) async fn forward(self: Arc<Self>, request: Bytes) -> Result<Bytes, Status> {
        // For a health check, a failure is the answer.
        let is_read =
            self.method.rules().effect == Effect::None && self.method.service() != RpcService::Health;
        let retry = if is_read { Retry::Idempotent } else { Retry::Unsent };
        let attempt = |connection| self.attempt(connection, self.method, &request, retry, usize::MAX);
        self.proxy.upstream.call_with(retry, attempt).await
    }

    async fn attempt(
        &self,
        connection: Connection,
        method: Rpc,
        message: &Bytes,
        retry: Retry,
        bytes_max: usize,
    ) -> Result<Bytes, Status> {
        let exchange = |channel| {
            let request = Request::post(method.path()).body(Body::new(Full::new(message.clone())));
            let mut request = request.map_err(|error| Status::internal(error.to_string()))?;
            *request.headers_mut() = self.headers.clone();
            let limits = ResponseLimits {
                memory: self.memory.clone(),
                bytes_max,
                has_written: retry == Retry::Unsent && method.rules().effect != Effect::None,
            };
            Ok::<_, Status>(exchange(channel, request, limits))
        };
        let (response, charge) = if matches!(method, Rpc::Lock | Rpc::Campaign) {
            // These wait without limit, and their cancellation must remove the caller from the queue.
            let pooled = Lane::Waiting.acquire(&connection).await?;
            Box::pin(exchange(pooled.channel())?).await?
        } else {
            let turn = match &self.memory {
                Some(memory) => self.proxy.turns.take(memory).await,
                None => None,
            };
            detach(Box::pin(exchange(connection.channel())?), turn).await?
        };
        *self.charge.lock() = charge;
        Ok(response)
    }
}

/// Runs an exchange in a task, which continues for a while if the caller is dropped. `held` lives as long as that task.
async fn detach<T: Send + 'static>(
    exchange: impl Future<Output = Result<T, Status>> + Send + 'static,
    held: impl Send + 'static,
) -> Result<T, Status> {
    let (mut sender, result) = oneshot::channel();
    tokio::spawn(async move {
        let _held = held;
        let abandoned = async {
            sender.closed().await;
            tokio::time::sleep(ABANDONED_TIMEOUT).await;
        };
        tokio::select! {
            result = exchange => drop(sender.send(result)),
            () = abandoned => {}
        }
    });
    result.await.unwrap_or_else(|_| Err(rejected(Rejection::Stopped)))
}

struct ResponseLimits {
    memory: Option<Arc<ConnectionMemory>>,
    bytes_max: usize,
    /// Whether a response means that the cluster has changed something.
    has_written: bool,
}

impl ResponseLimits {
    /// Charges a response before it is received.
    fn admit(&self, len: usize) -> Result<Option<Charge>, Status> {
        let admitted = match &self.memory {
            _ if len > self.bytes_max => Err(Status::resource_exhausted(format!(
                "grpc: {}",
                model::sentences::oversized_message(len, self.bytes_max)
            ))),
            Some(memory) if len + PREFIX_LEN >= SMALL_BYTES => memory.charge(len).map(Some),
            _ => Ok(None),
        };
        // A client would repeat the write after `too many requests`.
        admitted.map_err(|status| match self.has_written {
            true => rejected(Rejection::ResponseDropped),
            false => status,
        })
    }
}

/// Sends a request, and receives its response.
async fn exchange(
    channel: Channel,
    request: Request<Body>,
    limits: ResponseLimits,
) -> Result<(Bytes, Option<Charge>), Status> {
    let (head, mut body) = upstream::send(channel, request).await?.into_parts();
    let mut charge = None;
    let received = messages::receive(&mut body, |len| limits.admit(len).map(|new| charge = new)).await?;
    let status =
        Status::from_header_map(&received.trailers).or_else(|| Status::from_header_map(&head.headers));
    match (status, received.message) {
        (Some(status), _) if status.code() != Code::Ok => Err(status),
        (Some(_), Some(message)) => Ok((message, charge)),
        _ => Err(Status::unavailable(format!(
            "the member sent no complete gRPC response (HTTP status {})",
            head.status
        ))),
    }
}

impl Proxy {
    /// Checks the length of a request against `--max-send-bytes`. The error is that of Go's client.
    fn check_size(&self, len: usize) -> Result<(), Status> {
        let bytes_max = self.upstream.options().request_bytes_max;
        match len > bytes_max {
            true => Err(Status::resource_exhausted(format!(
                "trying to send message larger than max ({len} vs. {bytes_max})"
            ))),
            false => Ok(()),
        }
    }
}

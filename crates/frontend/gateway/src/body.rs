//! Request and response bodies: one type each for everything that a connection can carry.

use crate::accounting::CallAccount;
use crate::caller::Credentials;
use crate::chunked_bytes::ChunkedBytes;
use crate::grpc_frames::GrpcFrameParser;
use crate::http2::RequestStream;
use crate::long_lived_body::LongLivedBody;
use crate::rpc_thread::{RpcMetricsGuard, RpcThread};
use crate::termination::Termination;
use admission::memory::{CallCharge, Charge, ConnectionMemory, SMALL_BYTES, UNREAD_BYTES};
use api::methods::{Kind, Method};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Incoming;
use node::RequestStats;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Sleep;
use tonic::{Code, Status};

/// Time limit from the first byte of a message to its last. The largest message needs 35 kB/s.
pub(crate) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Body of a request from a client's connection.
pub(crate) enum ClientBody {
    /// A body over HTTP/1.
    Http1(Incoming),
    /// A body over HTTP/2 that is still arriving.
    Http2(RequestStream),
    /// A complete body.
    Whole(Bytes),
}

impl Body for ClientBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match &mut *self {
            ClientBody::Http1(body) => Pin::new(body)
                .poll_frame(cx)
                .map_err(|error| Status::cancelled(error.to_string())),
            ClientBody::Http2(body) => body.poll_data(cx).map_ok(Frame::data),
            ClientBody::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            ClientBody::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            ClientBody::Http1(body) => body.is_end_stream(),
            ClientBody::Http2(body) => body.is_end(),
            ClientBody::Whole(bytes) => bytes.is_empty(),
        }
    }
}

/// Source of a call's request bytes.
pub(crate) enum RequestSource {
    /// A client's connection.
    Wire(ClientBody),
    /// The JSON gateway.
    Json(UnsyncBoxBody<Bytes, Status>),
}

/// The request messages of a call. Counts them, and rejects messages that are too large.
pub(crate) struct RequestBody {
    source: RequestSource,
    frames: GrpcFrameParser,
    memory: Arc<ConnectionMemory>,
    /// Charge for a message that does not arrive in one piece.
    charge: Option<Charge>,
    /// Received bytes that are not handled yet.
    received: usize,
    /// Whether the handler has taken data and not asked for more: the client may send on meanwhile.
    is_unread: bool,
    /// Set while a message has been received in part.
    deadline: Option<Pin<Box<Sleep>>>,
    rpc_thread: Arc<RpcThread>,
    method: Method,
    account: Option<Arc<CallAccount>>,
}

impl RequestBody {
    pub fn new(
        source: RequestSource,
        rpc_thread: Arc<RpcThread>,
        memory: Arc<ConnectionMemory>,
        method: Method,
        account: Option<Arc<CallAccount>>,
    ) -> RequestBody {
        RequestBody {
            source,
            frames: GrpcFrameParser::default(),
            memory,
            charge: None,
            received: 0,
            is_unread: false,
            deadline: None,
            rpc_thread,
            method,
            account,
        }
    }

    /// Returns the account of the call, if it has one.
    pub fn account(&self) -> Option<&Arc<CallAccount>> {
        self.account.as_ref()
    }

    /// Returns the charge for the request, to be held until it has been handled.
    pub fn take_charge(&mut self) -> Option<Charge> {
        self.charge.take()
    }

    /// Returns the account of the connection that the request came from.
    pub fn memory(&self) -> &Arc<ConnectionMemory> {
        &self.memory
    }

    /// Rejects a caller without valid credentials before the rest of a large request is received.
    pub fn check_caller(
        &self,
        parts: &http::request::Parts,
        message_len: usize,
    ) -> impl Future<Output = Result<(), Status>> + Send + use<> {
        let is_login = self.method == Method::Authenticate;
        let credentials = Credentials::from_headers(&parts.headers, &parts.extensions);
        let shared = Arc::clone(&self.rpc_thread.shared);
        async move {
            shared
                .check_large_request(credentials, is_login, message_len)
                .await
        }
    }

    /// Charges what has been received and not handled yet. The part of a message that a stream has handled is gone; the
    /// only message of other calls stays until [`take_charge`](Self::take_charge).
    fn charge_received(&mut self, len: usize) -> Result<(), Status> {
        let bytes = match self.method.kind() {
            Kind::BidiStream if self.is_unread => self.frames.partial_len() + UNREAD_BYTES,
            Kind::BidiStream => self.frames.partial_len(),
            _ => self.received + len,
        };
        self.received = bytes;
        match &self.charge {
            // An open charge counts as a lack of progress, whatever its size.
            Some(_) if bytes < SMALL_BYTES => {
                self.charge = None;
                Ok(())
            }
            Some(charge) => charge.resize(bytes),
            None if bytes >= SMALL_BYTES => {
                self.charge = Some(self.memory.charge(bytes)?);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns whether the current message has exceeded [`MESSAGE_TIMEOUT`]. The part received so far occupies memory.
    fn is_overdue(&mut self, cx: &mut Context<'_>) -> bool {
        if self.frames.partial_len() == 0 {
            self.deadline = None;
            return false;
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(MESSAGE_TIMEOUT)));
        deadline.as_mut().poll(cx).is_ready()
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        let polled = match &mut this.source {
            RequestSource::Wire(body) => Pin::new(body).poll_frame(cx),
            RequestSource::Json(body) => Pin::new(body).poll_frame(cx),
        };
        if polled.is_pending() {
            this.is_unread = false;
            // Has no error: the charge can only become smaller.
            let _ = this.charge_received(0);
        }
        if polled.is_pending() && this.is_overdue(cx) {
            let text = format!("grpc: message not complete after {MESSAGE_TIMEOUT:?}");
            return Poll::Ready(Some(Err(Status::deadline_exceeded(text))));
        }
        let frame = ready!(polled);
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            this.is_unread = true;
            let bytes_max = this.rpc_thread.shared.options.message_bytes_max();
            let rejection = match this.frames.feed(data, bytes_max) {
                Ok(stats) => {
                    this.rpc_thread
                        .counters
                        .received(this.method, stats.messages, stats.bytes);
                    if let Some(account) = &this.account {
                        account.receive(data, stats.bytes);
                    }
                    this.charge_received(data.len()).err()
                }
                Err(error) => Some(Status::resource_exhausted(error.to_string())),
            };
            if let Some(status) = rejection {
                return Poll::Ready(Some(Err(status)));
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        match &self.source {
            RequestSource::Wire(body) => body.is_end_stream(),
            RequestSource::Json(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            RequestSource::Wire(body) => body.size_hint(),
            RequestSource::Json(body) => body.size_hint(),
        }
    }
}

/// Body of any response.
pub(crate) enum ResponseBody {
    /// The response messages of a gRPC call.
    Rpc(RpcBody),
    /// A complete HTTP response body.
    Whole(Full<Bytes>),
    /// An HTTP response body that is produced while it is sent.
    Stream(UnsyncBoxBody<Bytes, Status>),
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match self.get_mut() {
            ResponseBody::Rpc(body) => Pin::new(body).poll_frame(cx),
            ResponseBody::Whole(body) => Pin::new(body).poll_frame(cx).map_err(|never| match never {}),
            ResponseBody::Stream(body) => Pin::new(body).poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            ResponseBody::Rpc(body) => body.is_end_stream(),
            ResponseBody::Whole(body) => body.is_end_stream(),
            ResponseBody::Stream(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            ResponseBody::Rpc(body) => body.size_hint(),
            ResponseBody::Whole(body) => body.size_hint(),
            ResponseBody::Stream(body) => body.size_hint(),
        }
    }
}

/// Response body returned by a gRPC handler.
pub(crate) enum GrpcBody {
    /// One message, followed by the trailers of a successful call.
    Message(Option<Bytes>),
    /// Like `Message`, with the message split into several non-empty chunks.
    Chunks(VecDeque<Bytes>),
    /// The trailers have been sent.
    Done,
    /// A stream of messages. Empty if the headers contain an error status.
    Stream(tonic::body::Body),
    /// A stream of watch responses.
    Watch(Box<LongLivedBody>),
}

impl GrpcBody {
    /// Creates the body for one message with its gRPC header.
    pub fn message(framed: Bytes) -> GrpcBody {
        GrpcBody::Message(Some(framed))
    }

    /// Returns the beginning of a response that is complete.
    fn first(&self) -> &[u8] {
        match self {
            GrpcBody::Message(Some(message)) => message,
            GrpcBody::Chunks(chunks) => chunks.front().map(|chunk| &chunk[..]).unwrap_or_default(),
            _ => &[],
        }
    }

    /// Returns the number of bytes in a response that is complete.
    fn len(&self) -> usize {
        match self {
            GrpcBody::Message(message) => message.as_ref().map_or(0, Bytes::len),
            GrpcBody::Chunks(chunks) => chunks.iter().map(Bytes::len).sum(),
            GrpcBody::Done | GrpcBody::Stream(_) | GrpcBody::Watch(_) => 0,
        }
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match self {
            GrpcBody::Message(message) => {
                let message = message.take();
                Poll::Ready(Some(Ok(self.data_or_end(message))))
            }
            GrpcBody::Chunks(chunks) => {
                let chunk = chunks.pop_front();
                Poll::Ready(Some(Ok(self.data_or_end(chunk))))
            }
            GrpcBody::Done => Poll::Ready(None),
            GrpcBody::Stream(body) => Pin::new(body).poll_frame(cx),
            GrpcBody::Watch(messages) => messages.poll_frame(cx).map(|frame| frame.map(Ok)),
        }
    }

    fn data_or_end(&mut self, data: Option<Bytes>) -> Frame<Bytes> {
        match data {
            Some(data) => Frame::data(data),
            None => {
                *self = GrpcBody::Done;
                let mut trailers = HeaderMap::with_capacity(1);
                trailers.insert("grpc-status", HeaderValue::from_static("0"));
                Frame::trailers(trailers)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            GrpcBody::Message(_) | GrpcBody::Chunks(_) => false,
            GrpcBody::Done => true,
            GrpcBody::Stream(body) => body.is_end_stream(),
            GrpcBody::Watch(messages) => messages.is_done(),
        }
    }
}

/// The response messages of a call. Counts them, and records how the call ended.
pub(crate) struct RpcBody {
    body: GrpcBody,
    _charge: Option<CallCharge>,
    frames: GrpcFrameParser,
    chunks: ChunkedBytes,
    call: RpcMetricsGuard,
    termination: Option<Termination>,
    ended: bool,
}

impl RpcBody {
    /// Wraps the response of a handler. Rejects the call if unread responses already take too much memory. A unary call
    /// ends here in the metrics; `termination` can end a stream early. `stats` are for reports about slow calls.
    pub fn response(
        mut call: RpcMetricsGuard,
        memory: &Arc<ConnectionMemory>,
        charge: Option<CallCharge>,
        response: http::Response<GrpcBody>,
        termination: Option<Termination>,
        stats: Option<&RequestStats>,
    ) -> http::Response<RpcBody> {
        let response = track_memory(memory, response).unwrap_or_else(crate::unary::error_response);
        if let Some(code) = code_in(response.headers()) {
            call.end_with(code, Some(memory), || stats.cloned());
        } else if call.method.kind() == Kind::Unary {
            if let Some(account) = &call.account {
                account.read_outcome(response.body().first());
            }
            call.end_with(Code::Ok, Some(memory), || stats.cloned());
            call.set_response_bytes(|| response.body().len());
        }
        response.map(|body| RpcBody {
            body,
            _charge: charge,
            frames: GrpcFrameParser::default(),
            chunks: ChunkedBytes::default(),
            call,
            termination,
            ended: false,
        })
    }
}

/// Reserves memory for a response until it has been sent. Streams are not counted here: they are produced while they
/// are read.
fn track_memory(
    memory: &Arc<ConnectionMemory>,
    response: http::Response<GrpcBody>,
) -> Result<http::Response<GrpcBody>, Status> {
    let (parts, body) = response.into_parts();
    let body = match body {
        GrpcBody::Message(Some(message)) => GrpcBody::message(memory.track(message)?),
        GrpcBody::Chunks(chunks) => GrpcBody::Chunks(memory.track_chunks(chunks)?),
        body => body,
    };
    Ok(http::Response::from_parts(parts, body))
}

fn code_in(headers: &HeaderMap) -> Option<Code> {
    headers
        .get("grpc-status")
        .map(|status| Code::from_bytes(status.as_bytes()))
}

impl Body for RpcBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if this.ended {
            return Poll::Ready(None);
        }
        // Comes before the termination check: ending the stream within a message would be a protocol error.
        if let Some(chunk) = this.chunks.next() {
            return Poll::Ready(Some(Ok(Frame::data(chunk))));
        }
        if this.frames.partial_len() == 0
            && let Some(termination) = &mut this.termination
            && let Poll::Ready(status) = termination.as_mut().poll(cx)
        {
            this.ended = true;
            this.termination = None;
            this.call.end(status.code());
            let mut trailers = HeaderMap::new();
            // Fails only if the message is not a valid header value. All messages used here are valid.
            let _ = status.add_header(&mut trailers);
            return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
        }
        let frame = match ready!(this.body.poll_frame(cx)) {
            Some(Ok(frame)) => match frame.into_data() {
                Ok(data) => {
                    // Cannot fail, because responses have no size limit.
                    if let Ok(stats) = this.frames.feed(&data, usize::MAX) {
                        this.call
                            .rpc_thread
                            .counters
                            .sent(this.call.method, stats.messages, stats.bytes);
                        this.call.charge(stats.bytes);
                    }
                    Some(Ok(Frame::data(this.chunks.start(data))))
                }
                Err(frame) => {
                    if let Some(code) = frame.trailers_ref().and_then(code_in) {
                        this.call.end(code);
                    }
                    Some(Ok(frame))
                }
            },
            Some(Err(status)) => {
                this.call.end(status.code());
                Some(Err(status))
            }
            None => None,
        };
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.ended || (self.chunks.is_empty() && self.body.is_end_stream())
    }
}

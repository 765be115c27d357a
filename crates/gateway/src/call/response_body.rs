//! Bodies of responses: one type for everything that a member sends.

use super::attempt::Attempt;
use super::guard::RpcMetricsGuard;
use super::recheck::PermissionCheck;
use super::termination::{Termination, end_of_watches};
use crate::messages::grpc_body::GrpcBody;
use crate::messages::unary;
use crate::transport::body::chunked_bytes::ChunkedBytes;
use crate::transport::body::grpc_frames::GrpcFrameParser;
use crate::transport::client::Client;
use admission::memory::{CallCharge, ConnectionMemory, SMALL_BYTES};
use api::methods::{Kind, Memory, Rpc};
use api::outcome::Outcome;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use http_body_util::combinators::UnsyncBoxBody;
use node::RequestStats;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::{Code, Status};

/// Body of any response.
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost each call an allocation"
)]
pub(crate) enum ResponseBody {
    /// The response messages of a gRPC call.
    Rpc(RpcBody),
    /// A complete HTTP response body.
    Whole(Full<Bytes>),
    /// An HTTP response body that is produced while it is sent.
    Stream(UnsyncBoxBody<Bytes, Status>),
}

impl Default for ResponseBody {
    fn default() -> ResponseBody {
        ResponseBody::Whole(Full::default())
    }
}

impl ResponseBody {
    /// Returns whether this is a watch stream, whose data stays charged until it is dropped.
    pub(crate) fn is_watch(&self) -> bool {
        matches!(
            self,
            ResponseBody::Rpc(RpcBody {
                body: GrpcBody::Watch(_),
                ..
            })
        )
    }

    /// Returns what the call of this response has changed.
    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            ResponseBody::Rpc(body) => body.call.outcome,
            ResponseBody::Whole(_) | ResponseBody::Stream(_) => Outcome::NotApplied,
        }
    }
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

/// Reasons for which the server ends a stream.
pub(super) struct StreamChecks {
    pub(crate) termination: Termination,
    pub(crate) permission: Option<Box<PermissionCheck>>,
    pub(super) attempt: Option<Box<Attempt>>,
    /// A stream cannot replace its token, so an open one counts as a use of it.
    pub(crate) _token: Option<Box<state_machine::auth::TokenHold>>,
    /// The certificate of a client behind a proxy.
    pub(crate) _certificate: Option<Box<monitor::CertificateUse>>,
}

/// What is known about a unary call, for the reports about slow and rejected ones.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    pub(super) attempt: Option<&'a Attempt>,
    pub(super) stats: &'a RequestStats,
}

/// The response messages of a call. Counts them, and records how the call ended.
pub(crate) struct RpcBody {
    body: GrpcBody,
    _charge: Option<CallCharge>,
    frames: GrpcFrameParser,
    chunks: ChunkedBytes,
    call: RpcMetricsGuard,
    checks: Option<StreamChecks>,
    /// Is charged for each response of a stream.
    memory: Option<Arc<ConnectionMemory>>,
    ended: bool,
}

impl RpcBody {
    /// Wraps the response of a handler. Rejects the call if unread responses already take too much memory. A unary call
    /// ends here in the metrics; `checks` can end a stream early.
    pub(super) fn response(
        mut call: RpcMetricsGuard,
        client: &Client,
        charge: Option<CallCharge>,
        response: http::Response<GrpcBody>,
        checks: Option<StreamChecks>,
        facts: Option<Facts<'_>>,
    ) -> http::Response<RpcBody> {
        let (memory, stats) = (&client.memory, facts.map(|facts| facts.stats));
        if let Some(account) = &call.account {
            account.read_result(response.body().first());
        }
        let undelivered = |cause| unary::error_response(call.outcome.undelivered(cause));
        let mut response =
            track_memory(memory, call.method.rules().memory, response).unwrap_or_else(undelivered);
        if let Some(code) = code_in(response.headers()) {
            if let Some(status) = Status::from_header_map(response.headers()) {
                let (shared, of_stream) = (
                    &call.rpc_thread.shared,
                    checks.as_ref().and_then(|checks| checks.attempt.as_deref()),
                );
                match (facts.and_then(|facts| facts.attempt).or(of_stream), stats) {
                    (Some(attempt), _) => attempt.record(shared, call.method, &status),
                    (None, Some(stats)) => shared.record_stats(&client.identity, call.method, stats, &status),
                    (None, None) => {}
                }
            }
            if let Some(outcome) = call.reported_outcome() {
                let name = HeaderValue::from_static(outcome.name());
                response.headers_mut().insert(Outcome::HEADER, name);
            }
            call.end_with(code, Some(memory), || stats.cloned());
        } else if call.method.kind() == Kind::Unary {
            call.end_with(Code::Ok, Some(memory), || stats.cloned());
            call.set_response_bytes(|| response.body().len());
        }
        response.map(|body| RpcBody {
            body,
            _charge: charge,
            frames: GrpcFrameParser::default(),
            chunks: ChunkedBytes::default(),
            memory: (call.method.rules().memory == Memory::Streamed).then(|| Arc::clone(memory)),
            call,
            checks,
            ended: false,
        })
    }

    /// Checks and charges the next data of a stream.
    fn admit_data(&mut self, data: Bytes) -> Result<Bytes, Status> {
        // Ending the stream within a message would be a protocol error.
        if self.frames.partial_len() > 0 {
            return Ok(data);
        }
        if let Some(permission) = self.checks.as_mut().and_then(|checks| checks.permission.as_mut()) {
            permission.run(&self.call.rpc_thread.shared)?;
        }
        match &self.memory {
            Some(memory) => memory.track(data),
            None => Ok(data),
        }
    }

    /// Records the error that ends a stream if it is a rejection.
    fn record(&self, status: &Status) {
        if let Some(attempt) = self.checks.as_ref().and_then(|checks| checks.attempt.as_ref()) {
            attempt.record(&self.call.rpc_thread.shared, self.call.method, status);
        }
    }

    /// Ends a stream between two messages, and returns its trailers.
    fn terminate(&mut self, mut status: Status) -> Frame<Bytes> {
        self.record(&status);
        if self.call.method == Rpc::Watch
            && let Some(attempt) = self.checks.as_ref().and_then(|checks| checks.attempt.as_ref())
        {
            status = end_of_watches(attempt.library, status);
        }
        self.ended = true;
        self.checks = None;
        self.call.end(status.code());
        let mut trailers = HeaderMap::new();
        // Fails only if the message is not a valid header value. All messages used here are valid.
        let _ = status.add_header(&mut trailers);
        Frame::trailers(trailers)
    }
}

/// Reserves memory for a response until it has been sent. Streams are charged while they are produced.
fn track_memory(
    memory: &Arc<ConnectionMemory>,
    rule: Memory,
    response: http::Response<GrpcBody>,
) -> Result<http::Response<GrpcBody>, Status> {
    let (parts, body) = response.into_parts();
    let is_metered = rule == Memory::Collected && body.len() >= SMALL_BYTES;
    let body = match body {
        GrpcBody::Message(Some(message)) if is_metered => {
            GrpcBody::Chunks(transfer_in_slices(memory, message))
        }
        GrpcBody::Chunks(mut chunks) if is_metered => {
            memory.transfer_chunks(&mut chunks);
            GrpcBody::Chunks(chunks)
        }
        GrpcBody::Message(Some(message)) => GrpcBody::message(memory.track(message)?),
        GrpcBody::Chunks(chunks) => GrpcBody::Chunks(memory.track_chunks(chunks)?),
        body => body,
    };
    Ok(http::Response::from_parts(parts, body))
}

/// Each slice that the client reads counts as progress.
fn transfer_in_slices(memory: &Arc<ConnectionMemory>, message: Bytes) -> VecDeque<Bytes> {
    let charge = memory.transfer(message.len());
    message
        .chunks(256 << 10)
        .map(|slice| Arc::clone(&charge).attach(message.slice_ref(slice)))
        .collect()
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
            && let Some(checks) = &mut this.checks
            && let Poll::Ready(status) = checks.termination.as_mut().poll(cx)
        {
            return Poll::Ready(Some(Ok(this.terminate(status))));
        }
        let frame = match ready!(this.body.poll_frame(cx)) {
            Some(Ok(frame)) => match frame.into_data() {
                Ok(data) => {
                    let data = match this.admit_data(data) {
                        Ok(data) => data,
                        Err(status) => return Poll::Ready(Some(Ok(this.terminate(status)))),
                    };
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
                        // A keep-alive stream knows more, and records its own rejections.
                        if code != Code::Ok
                            && this.call.method != Rpc::LeaseKeepAlive
                            && let Some(status) = frame.trailers_ref().and_then(Status::from_header_map)
                        {
                            return Poll::Ready(Some(Ok(this.terminate(status))));
                        }
                        this.call.end(code);
                    }
                    Some(Ok(frame))
                }
            },
            Some(Err(status))
                if matches!(this.body, GrpcBody::Watch(_)) && this.frames.partial_len() == 0 =>
            {
                Some(Ok(this.terminate(status)))
            }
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

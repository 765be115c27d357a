//! Bodies of responses: one type for everything that a member sends.

use super::guard::RpcMetricsGuard;
use super::termination::Termination;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::unary;
use crate::transport::chunked_bytes::ChunkedBytes;
use crate::transport::grpc_frames::GrpcFrameParser;
use admission::memory::{CallCharge, ConnectionMemory};
use api::methods::Kind;
use bytes::Bytes;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use http_body_util::combinators::UnsyncBoxBody;
use node::RequestStats;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::{Code, Status};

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
        let response = track_memory(memory, response).unwrap_or_else(unary::error_response);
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

//! Responses of handlers.

use super::long_lived_body::LongLivedBody;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body::{Body, Frame};
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::Status;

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
    pub(crate) fn message(framed: Bytes) -> GrpcBody {
        GrpcBody::Message(Some(framed))
    }

    /// Returns the beginning of a response that is complete.
    pub(crate) fn first(&self) -> &[u8] {
        match self {
            GrpcBody::Message(Some(message)) => message,
            GrpcBody::Chunks(chunks) => chunks.front().map(|chunk| &chunk[..]).unwrap_or_default(),
            _ => &[],
        }
    }

    /// Returns the number of bytes in a response that is complete.
    pub(crate) fn len(&self) -> usize {
        match self {
            GrpcBody::Message(message) => message.as_ref().map_or(0, Bytes::len),
            GrpcBody::Chunks(chunks) => chunks.iter().map(Bytes::len).sum(),
            GrpcBody::Done | GrpcBody::Stream(_) | GrpcBody::Watch(_) => 0,
        }
    }

    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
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
            GrpcBody::Watch(messages) => messages.poll_frame(cx),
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

    pub(crate) fn is_end_stream(&self) -> bool {
        match self {
            GrpcBody::Message(_) | GrpcBody::Chunks(_) => false,
            GrpcBody::Done => true,
            GrpcBody::Stream(body) => body.is_end_stream(),
            GrpcBody::Watch(messages) => messages.is_done(),
        }
    }
}

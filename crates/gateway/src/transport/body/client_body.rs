//! Bodies of requests, as they arrive.

use crate::transport::http2::request_body::RequestStream;
use bytes::Bytes;
use http_body::{Body, Frame};
use hyper::body::Incoming;
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::Status;

/// Time limit from the first byte of a message to its last. The largest message needs 35 kB/s.
pub(crate) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Body of a request from a client's connection.
pub(crate) enum ClientBody {
    /// A body over HTTP/1. The connection reads what the handler leaves.
    Http1(Arc<Mutex<Incoming>>),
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
            ClientBody::Http1(body) => Pin::new(&mut *body.lock())
                .poll_frame(cx)
                .map_err(|error| Status::cancelled(error.to_string())),
            ClientBody::Http2(body) => body.poll_data(cx).map_ok(Frame::data),
            ClientBody::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            ClientBody::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            ClientBody::Http1(body) => body.lock().is_end_stream(),
            ClientBody::Http2(body) => body.is_end(),
            ClientBody::Whole(bytes) => bytes.is_empty(),
        }
    }
}

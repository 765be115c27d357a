//! Streaming calls: a sequence of JSON objects as the request, one line per message as the response.

use super::error::{self, JSON, malformed};
use super::messages::MessageReader;
use super::request::{self, Deadline, RequestLimiter};
use super::response::{Envelope, JsonChunks};
use super::schema::Schema;
use super::split::JsonObjectSplitter;
use crate::call::response_body::ResponseBody;
use crate::transport::body::client_body::ClientBody;
use admission::memory::ConnectionMemory;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http::{HeaderValue, Response, header};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

/// Returns a gRPC request body whose messages are the objects of an HTTP body. The end of the HTTP body half-closes the
/// call.
pub(super) fn requests(
    body: ClientBody,
    schema: &'static Schema,
    bytes_max: usize,
    limiter: RequestLimiter,
) -> UnsyncBoxBody<Bytes, Status> {
    let objects = RequestObjects {
        body,
        splitter: JsonObjectSplitter::new(bytes_max),
        limiter,
        deadline: Deadline::default(),
    };
    let frames = stream::try_unfold(objects, move |mut objects| async move {
        let Some(object) = objects.next().await? else {
            return Ok(None);
        };
        let framed = request::convert(schema, object, objects.limiter.memory()).await?;
        Ok(Some((Frame::data(framed), objects)))
    });
    UnsyncBoxBody::new(StreamBody::new(frames))
}

/// The objects of an HTTP body.
struct RequestObjects {
    body: ClientBody,
    splitter: JsonObjectSplitter,
    limiter: RequestLimiter,
    deadline: Deadline,
}

impl RequestObjects {
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(object) = self.splitter.next().map_err(malformed)? {
                self.deadline = Deadline::default();
                return Ok(Some(object));
            }
            self.limiter.received(self.splitter.buffered()).await?;
            let is_partial = self.splitter.is_inside();
            let overdue = poll_fn(|cx| match self.deadline.is_over(is_partial, cx) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            });
            let frame = tokio::select! {
                frame = self.body.frame() => frame,
                () = overdue => return Err(request::timed_out()),
            };
            match frame {
                Some(Ok(frame)) => {
                    if let Some(data) = frame.data_ref() {
                        self.splitter.push(data);
                    }
                }
                Some(Err(error)) => return Err(error),
                None if is_partial => return Err(malformed("unexpected end of the body")),
                None => return Ok(None),
            }
        }
    }
}

/// Returns the HTTP response of a streaming call. An error before the first message sets the HTTP status, a later one
/// is sent as the last line. The permit is held until the stream ends.
pub(super) async fn responses(
    messages: MessageReader,
    schema: &'static Schema,
    memory: Arc<ConnectionMemory>,
    permit: OwnedSemaphorePermit,
) -> Result<Response<ResponseBody>, Status> {
    let lines = ResponseLines {
        messages,
        schema,
        memory,
        line: None,
        _permit: permit,
    };
    let Some((first, lines)) = lines.next().await? else {
        return Ok(chunked(stream::empty()));
    };
    let rest = stream::unfold(Some(lines), |lines| async move {
        let lines = lines?;
        let is_within_line = lines.line.is_some();
        match lines.next().await {
            Ok(next) => next.map(|(chunk, lines)| (Ok(chunk), Some(lines))),
            // The error cannot be sent within a line.
            Err(status) if is_within_line => Some((Err(status), None)),
            Err(status) => Some((Ok(error::line(&status)), None)),
        }
    });
    Ok(chunked(stream::once(async { Ok(first) }).chain(rest)))
}

/// Returns a successful response whose body is produced while it is sent.
pub(super) fn chunked(
    chunks: impl Stream<Item = Result<Bytes, Status>> + Send + 'static,
) -> Response<ResponseBody> {
    let body = UnsyncBoxBody::new(StreamBody::new(chunks.map_ok(Frame::data)));
    let mut response = Response::new(ResponseBody::Stream(body));
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

/// The messages of a call as lines of JSON.
struct ResponseLines {
    messages: MessageReader,
    schema: &'static Schema,
    memory: Arc<ConnectionMemory>,
    /// Rest of the current line.
    line: Option<JsonChunks>,
    /// Held until the call has ended.
    _permit: OwnedSemaphorePermit,
}

impl ResponseLines {
    /// Returns the next line or chunk of a line; `None` once the call has ended successfully.
    async fn next(mut self) -> Result<Option<(Bytes, ResponseLines)>, Status> {
        let line = match self.line.take() {
            Some(line) => line,
            None => match self.messages.next().await? {
                Some(message) => JsonChunks::new(self.schema, message, Envelope::LINE, &self.memory)?,
                None => return Ok(None),
            },
        };
        let (chunk, rest) = line.next().await?;
        self.line = rest;
        Ok(Some((chunk, self)))
    }
}

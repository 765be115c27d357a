//! Sends responses.

use super::shared_connection::SharedConnection;
use crate::transport::client::Client;
use crate::transport::error_text::{self, SHORT_BYTES};
use crate::transport::{refusal, unsent};
use admission::memory::{Charge, SMALL_BYTES};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use http_body::Body;
use http2::{Reason, StreamId};
use std::future::poll_fn;
use std::pin::pin;
use tonic::Status;

/// Sends a response. Polls its body only while the client accepts data, so that it holds no more than one frame. Without
/// `has_body`, sends only the headers, as for a HEAD request.
pub(super) async fn send(
    client: &Client,
    connection: &SharedConnection,
    stream: StreamId,
    response: Response<impl Body<Data = Bytes, Error = Status>>,
    has_body: bool,
) {
    let uncharged_len = unsent::uncharged_len(&response);
    let (mut parts, body) = response.into_parts();
    if parts.extensions.get().is_some_and(refusal::is_refusal) {
        refusal::refuse(stream, &mut connection.lock().http2, client);
        return connection.task.wake();
    }
    let mut body = pin!(body);
    if let Some(len) = body.size_hint().exact().filter(|len| *len > 0) {
        let headers = &mut parts.headers;
        headers.entry(header::CONTENT_LENGTH).or_insert(len.into());
    }
    let is_empty = !has_body || body.is_end_stream();
    let Ok(charge) = admit_headers(client, &mut parts.headers) else {
        return connection.reset(stream, Reason::ENHANCE_YOUR_CALM);
    };
    connection.send_headers(stream, parts.status, &parts.headers, is_empty);
    connection.hold(charge);
    if is_empty {
        return;
    }
    while let Some(frame) = poll_fn(|cx| body.as_mut().poll_frame(cx)).await {
        match frame.map(http_body::Frame::into_data) {
            Ok(Ok(data)) => {
                if !connection.start_sending(stream, data) {
                    // Includes the state of the stream, because a client can leave thousands of short errors unread.
                    let charge = uncharged_len.map(|len| client.memory.charge(len + SMALL_BYTES));
                    let Ok(_charge) = charge.transpose() else {
                        return connection.reset(stream, Reason::ENHANCE_YOUR_CALM);
                    };
                    connection.drained(stream).await;
                }
                // Otherwise small responses, which need no memory of the account, pile up in the output.
                if client.backpressure.is_blocked() && client.memory.is_scarce() {
                    Box::pin(client.backpressure.released()).await;
                }
            }
            Ok(Err(frame)) => {
                if let Ok(mut trailers) = frame.into_trailers() {
                    if trailers.contains_key(refusal::RECONNECT) {
                        connection.lock().http2.shut_down();
                    }
                    let charge = admit_headers(client, &mut trailers).unwrap_or_default();
                    connection.send_trailers(stream, trailers);
                    return connection.hold(charge);
                }
            }
            // The client must not take the beginning of a response for all of it.
            Err(_) => return connection.reset(stream, Reason::INTERNAL_ERROR),
        }
    }
    connection.end(stream);
}

/// Bounds the error in headers or trailers, and charges them if they are long. Without memory, an error keeps its code and
/// loses more of its text. Other headers that repeat a request, such as a redirection, fail.
fn admit_headers(client: &Client, headers: &mut HeaderMap) -> Result<Option<Charge>, Status> {
    let len = |headers: &HeaderMap| headers.values().map(HeaderValue::len).sum::<usize>();
    if len(headers) <= SHORT_BYTES {
        return Ok(None);
    }
    error_text::bound_headers(headers);
    client.memory.charge(len(headers)).map(Some).or_else(|status| {
        error_text::shorten_headers(headers, SHORT_BYTES);
        if len(headers) < SMALL_BYTES / 4 {
            Ok(None)
        } else {
            Err(status)
        }
    })
}

/// Sends a successful gRPC response with one message, which includes its gRPC header.
pub(super) async fn send_message(connection: &SharedConnection, stream: StreamId, message: Bytes) {
    let content_type = HeaderValue::from_static("application/grpc");
    let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, content_type)]);
    connection.send_headers(stream, StatusCode::OK, &headers, false);
    connection.send_data(stream, message).await;
    let status = HeaderName::from_static("grpc-status");
    connection.send_trailers(
        stream,
        HeaderMap::from_iter([(status, HeaderValue::from_static("0"))]),
    );
}

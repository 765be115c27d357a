//! Calls over a WebSocket, like etcd's wsproxy: each client message is a JSON request, each response a text message.
//! Meant for browsers, which cannot send a request body while they read the response.
//!
//! The token can be sent as `Authorization`. Browsers cannot set headers here, so it can also be the second of the
//! protocols `Bearer, TOKEN`, or the cookie `token`.

use super::frame_buffer::FrameBuffer;
use super::messages::MessageReader;
use super::partial_message::{ChargedStream, PartialMessage};
use super::request::{self, call_permit, json_bytes_max};
use super::response::{Envelope, JsonChunks};
use super::schema::{self, Schema};
use super::split::JsonObjectSplitter;
use super::{error, metadata};
use crate::call::connection::Connection;
use crate::call::response_body::ResponseBody;
use crate::call::rpc;
use crate::http::message;
use crate::messages::request_body::RequestSource;
use crate::shared::caller::{ANONYMOUS_BYTES_MAX, Credentials};
use crate::transport::body::client_body::{ClientBody, MESSAGE_TIMEOUT};
use crate::transport::http1::fragments::Fragments;
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use api::methods::{Kind, Rpc};
use bytes::Bytes;
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt, StreamExt, stream};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use http_body::Frame;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{Full, StreamBody};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use std::io;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::Frame as SocketFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tonic::Status;

type Socket = WebSocketStream<ChargedStream<Fragments<TokioIo<Upgraded>>>>;

/// Version of the WebSocket protocol.
const VERSION: &str = "13";
const BEARER: &str = "Bearer";

/// Returns whether a request asks for an upgrade to a WebSocket.
pub(crate) fn is_upgrade<B>(request: &Request<B>) -> bool {
    let has = |name, word: &str| {
        let values = request.headers().get_all(name).iter();
        let mut words = values
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        words.any(|found| found.trim().eq_ignore_ascii_case(word))
    };
    has(header::CONNECTION, "upgrade") && has(header::UPGRADE, "websocket")
}

/// Handles an upgrade request under `/v3/`.
pub(crate) async fn handle(
    connection: &Connection,
    mut request: Request<ClientBody>,
) -> Response<ResponseBody> {
    let Some(method) = Rpc::find_json(request.uri().path()) else {
        return error::unary(&Status::not_found("Not Found"));
    };
    let Some(schema) = schema::find(method) else {
        return error::unary(&Status::not_found("Not Found"));
    };
    let headers = request.headers();
    let key = headers.get(header::SEC_WEBSOCKET_KEY).cloned();
    let version = headers.get(header::SEC_WEBSOCKET_VERSION);
    let Some(key) = key.filter(|_| version.is_some_and(|version| version == VERSION)) else {
        return message::text(
            StatusCode::BAD_REQUEST,
            format!("a WebSocket of version {VERSION} needs the headers Sec-WebSocket-Version and -Key\n"),
        );
    };
    let Some(upgrade) = request.extensions_mut().remove::<OnUpgrade>() else {
        return message::text(StatusCode::BAD_REQUEST, "WebSockets need HTTP/1.1\n");
    };
    let rpc_thread = &connection.rpc_thread;
    let permit = match call_permit(rpc_thread).await {
        Ok(permit) => permit,
        Err(status) => return error::unary(&status),
    };
    let (call_headers, protocol) = with_token(request.headers());
    let call = Call {
        connection: connection.clone(),
        method,
        schema,
        headers: call_headers,
        _permit: permit,
    };
    tokio::spawn(async move {
        // The upgrade fails only if the connection has closed.
        if let Ok(upgraded) = upgrade.await {
            call.run(upgraded).await;
        }
    });
    let mut response = Response::new(ResponseBody::Whole(Full::default()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let response_headers = response.headers_mut();
    response_headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    response_headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    if let Ok(accept) = HeaderValue::from_str(&derive_accept_key(key.as_bytes())) {
        response_headers.insert(header::SEC_WEBSOCKET_ACCEPT, accept);
    }
    // A client that offers protocols expects the server to select one.
    if let Some(protocol) = protocol {
        response_headers.insert(header::SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    response
}

/// Returns the headers, with a token from the protocols or a cookie as `Authorization`, and the selected protocol.
fn with_token(headers: &HeaderMap) -> (HeaderMap, Option<HeaderValue>) {
    let items = |name, separator| {
        let values = headers
            .get_all(name)
            .iter()
            .filter_map(|value| value.to_str().ok());
        values
            .flat_map(move |value| value.split(separator))
            .map(str::trim)
    };
    let mut protocols = items(header::SEC_WEBSOCKET_PROTOCOL, ',');
    let is_bearer = protocols.next() == Some(BEARER);
    let cookie = items(header::COOKIE, ';').find_map(|cookie| cookie.strip_prefix("token="));
    // The cookie can belong to another service of the same host, so it comes last.
    let cookie = cookie.filter(|_| !headers.contains_key(header::AUTHORIZATION));
    let token = protocols.next().filter(|_| is_bearer).or(cookie);
    let mut found = headers.clone();
    if let Some(Ok(value)) = token.map(|token| format!("{BEARER} {}", token.trim_matches('"')).parse()) {
        found.insert(header::AUTHORIZATION, value);
    }
    (found, is_bearer.then(|| HeaderValue::from_static(BEARER)))
}

/// One call over one WebSocket.
struct Call {
    connection: Connection,
    method: Rpc,
    schema: &'static Schema,
    headers: HeaderMap,
    /// Held until the call has ended.
    _permit: OwnedSemaphorePermit,
}

impl Call {
    async fn run(self, upgraded: Upgraded) {
        let (sender, mut receiver) = mpsc::channel(BUFFERED_REQUESTS_MAX);
        let frames = stream::poll_fn(move |cx| receiver.poll_recv(cx));
        let body = RequestSource::Json(UnsyncBoxBody::new(StreamBody::new(frames)));
        let request = metadata::request(self.schema, &self.headers, body);
        let credentials = Credentials::from_headers(request.headers(), request.extensions());
        let (bytes_max, too_large) = self.message_limit(credentials).await;
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER)
            .write_buffer_size(0)
            .max_message_size(Some(bytes_max))
            .max_frame_size(Some(bytes_max));
        let partial = PartialMessage::new(Arc::clone(&self.connection.client.memory));
        let stream = Fragments::new(TokioIo::new(upgraded), bytes_max);
        let stream = ChargedStream::new(stream, Arc::clone(&partial));
        let socket = Socket::from_raw_socket(stream, Role::Server, Some(config)).await;
        let (sink, messages) = socket.split();
        let requests = Requests {
            messages,
            partial,
            memory: Arc::clone(&self.connection.client.memory),
            schema: self.schema,
            is_single: self.method.kind() != Kind::BidiStream,
            too_large,
            objects: None,
        };
        let responding = async {
            let response = rpc::call(&self.connection, request).await;
            self.respond(sink, response).await
        };
        // Once the client closes, dropping the response future cancels the call.
        tokio::select! {
            () = requests.forward(sender) => {}
            _ = responding => {}
            () = self.connection.client.memory.evicted() => {}
        }
    }

    /// Returns the size limit of a message, and the error for a larger one.
    async fn message_limit(&self, credentials: Credentials) -> (usize, Status) {
        let bytes_max = json_bytes_max(&self.connection.rpc_thread);
        let shared = &self.connection.rpc_thread.shared;
        match shared.check_large_request(credentials, false, bytes_max).await {
            Ok(()) => (bytes_max, Status::resource_exhausted("request too large")),
            Err(status) => (ANONYMOUS_BYTES_MAX, status),
        }
    }

    /// Sends the responses, then the status if the call failed, and closes the WebSocket.
    async fn respond(
        &self,
        mut sink: SplitSink<Socket, Message>,
        response: Response<ResponseBody>,
    ) -> Result<(), Error> {
        let is_stream = self.method.kind() != Kind::Unary;
        let envelope = if is_stream {
            Envelope::RESULT
        } else {
            Envelope::NONE
        };
        let memory = &self.connection.client.memory;
        let outcome = response.body().outcome();
        let mut messages = match MessageReader::new(response, is_stream.then(|| Arc::clone(memory))) {
            Ok(messages) => messages,
            Err(status) => return end(sink, Some(&status), is_stream).await,
        };
        let mut buffer = FrameBuffer::default();
        loop {
            let first = async {
                match messages.next().await? {
                    Some(message) => {
                        let chunks = JsonChunks::new(self.schema, message, envelope, memory)?;
                        chunks.next().await.map(Some)
                    }
                    None => Ok(None),
                }
            };
            match first.await {
                Ok(Some((first, rest))) => send(&mut sink, &mut buffer, first, rest).await?,
                Ok(None) => return end(sink, None, is_stream).await,
                Err(cause) => return end(sink, Some(&outcome.undelivered(cause)), is_stream).await,
            }
        }
    }
}

/// Requests that are buffered for the call.
const BUFFERED_REQUESTS_MAX: usize = 4;
/// Size of the read buffer of a WebSocket, which exists even while the client sends nothing.
const READ_BUFFER: usize = 8 << 10;

/// The client's messages.
struct Requests {
    messages: SplitStream<Socket>,
    partial: Arc<PartialMessage>,
    memory: Arc<ConnectionMemory>,
    schema: &'static Schema,
    /// Whether the method takes one request. Further ones are ignored.
    is_single: bool,
    too_large: Status,
    /// The rest of the last message, and the charge for it.
    objects: Option<(JsonObjectSplitter, Option<Charge>)>,
}

impl Requests {
    /// Forwards the messages to the call. Returns once the client closes.
    async fn forward(mut self, sender: mpsc::Sender<Result<Frame<Bytes>, Status>>) {
        let mut sender = Some(sender);
        loop {
            let json = match (self.next_request(sender.is_some()).await, &sender) {
                (Ok(Some(json)), Some(_)) => json,
                (Ok(Some(_)), None) => continue,
                (Ok(None), _) | (Err(_), None) => return,
                (Err(status), Some(to_call)) => {
                    // Nothing more can be read. The WebSocket closes once the client has received the status.
                    let _ = to_call.send(Err(status)).await;
                    return std::future::pending().await;
                }
            };
            let framed = request::convert(self.schema, json, &self.memory).await;
            let framed = framed.and_then(|framed| self.memory.track(framed));
            let is_invalid = framed.is_err();
            // Sending fails if the call has ended. Its status is being sent to the client.
            let call_ended = match &sender {
                Some(to_call) => to_call.send(framed.map(Frame::data)).await.is_err(),
                None => true,
            };
            if self.is_single || is_invalid || call_ended {
                sender = None;
            }
        }
    }

    /// Returns the next request. A message of a stream can contain any number of them.
    async fn next_request(&mut self, is_awaited: bool) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some((mut objects, charge)) = self.objects.take().filter(|_| is_awaited) {
                if let Some(object) = objects.next().map_err(error::malformed)? {
                    self.objects = Some((objects, charge));
                    return Ok(Some(object));
                }
                if objects.is_inside() {
                    return Err(error::malformed("unexpected end of the message"));
                }
            }
            match self.next(is_awaited).await? {
                Some(message) if !self.is_single => {
                    let charge = (message.len() >= SMALL_BYTES).then(|| self.memory.charge(message.len()));
                    let mut objects = JsonObjectSplitter::new(usize::MAX);
                    objects.push(&message);
                    self.objects = Some((objects, charge.transpose()?));
                }
                message => return Ok(message),
            }
        }
    }

    /// Returns the next data message; `None` once the WebSocket has closed. Fails if a message is too large or not
    /// received in time.
    async fn next(&mut self, is_awaited: bool) -> Result<Option<Bytes>, Status> {
        loop {
            let message = match self.is_single && is_awaited {
                true => tokio::time::timeout(MESSAGE_TIMEOUT, self.messages.next())
                    .await
                    .map_err(|_| request::timed_out())?,
                false => self.messages.next().await,
            };
            let json = match message {
                Some(Ok(Message::Text(text))) => Bytes::from(text),
                Some(Ok(Message::Binary(bytes))) => bytes,
                // Reading on completes the close handshake.
                Some(Ok(control)) => {
                    self.partial.skip_control_frame(control.len());
                    continue;
                }
                Some(Err(Error::Capacity(_))) => return Err(self.too_large.clone()),
                Some(Err(Error::Io(error))) => match error.downcast::<Status>() {
                    Ok(status) => return Err(status),
                    Err(_) => return Ok(None),
                },
                Some(Err(_)) | None => return Ok(None),
            };
            self.partial.end();
            return Ok(Some(json));
        }
    }
}

/// Sends one message, in several frames if it is large. Each chunk stays charged until it has been sent.
async fn send(
    sink: &mut SplitSink<Socket, Message>,
    buffer: &mut FrameBuffer,
    first: Bytes,
    mut rest: Option<JsonChunks>,
) -> Result<(), Error> {
    let (mut json, mut kind) = (first, Data::Text);
    loop {
        let payload = json.split_to(buffer.fit(json.len()));
        let frame = SocketFrame::message(
            payload.clone(),
            OpCode::Data(kind),
            json.is_empty() && rest.is_none(),
        );
        sink.send(Message::Frame(frame)).await?;
        kind = Data::Continue;
        if !json.is_empty() {
            continue;
        }
        let Some(chunks) = rest else {
            return Ok(());
        };
        (json, rest) = chunks.next().await.map_err(io::Error::other)?;
    }
}

async fn end(
    mut sink: SplitSink<Socket, Message>,
    status: Option<&Status>,
    stream: bool,
) -> Result<(), Error> {
    if let Some(status) = status {
        sink.send(Message::text(error::text(status, stream))).await?;
    }
    sink.send(Message::Close(None)).await?;
    sink.close().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_needs_both_headers() {
        let request = |connection: &str, upgrade: &str| {
            let request = Request::builder()
                .header("connection", connection)
                .header("upgrade", upgrade);
            is_upgrade(&request.body(()).unwrap())
        };
        assert!(request("Upgrade", "websocket"));
        assert!(request("keep-alive, upgrade", "WebSocket"));
        assert!(!request("keep-alive", "websocket"));
        assert!(!request("upgrade", "h2c"));
    }

    #[test]
    fn the_second_protocol_or_a_cookie_can_be_the_token() {
        let headers = |protocols: &'static str| {
            HeaderMap::from_iter([(
                header::SEC_WEBSOCKET_PROTOCOL,
                HeaderValue::from_static(protocols),
            )])
        };
        let (found, protocol) = with_token(&headers("Bearer, abc.1"));
        assert_eq!(found[header::AUTHORIZATION], "Bearer abc.1");
        assert_eq!(protocol.unwrap(), "Bearer");
        let (found, protocol) = with_token(&headers("graphql-ws"));
        assert!(!found.contains_key(header::AUTHORIZATION) && protocol.is_none());
        for (protocols, token) in [("Bearer", "Bearer abc.2"), ("Bearer,abc.1", "Bearer abc.1")] {
            let mut both = headers(protocols);
            both.insert(header::COOKIE, HeaderValue::from_static("mytoken=x; token=abc.2"));
            assert_eq!(with_token(&both).0[header::AUTHORIZATION], token);
        }
    }
}

//! Calls any method on any path through the gateway.

use crate::support::{Server, within};
use api::methods::{Kind, Rpc};
use api::outcome::Outcome;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{SinkExt, StreamExt};
use http::{HeaderMap, Request};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message as _;
use prost_reflect::{DeserializeOptions, DynamicMessage};
use serde_json::Value;
use std::convert::Infallible;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tonic::{Code, Status};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Path {
    /// gRPC in one frame, which the connection answers itself if it can.
    Direct,
    /// gRPC in two frames, which is left to the services.
    Services,
    Json,
    WebSocket,
}

/// The error of a call.
#[derive(Debug)]
pub(crate) struct Failure {
    pub message: String,
    /// The header with the outcome. WebSockets have none.
    pub outcome: Option<String>,
}

/// Parts of the responses, as they arrive.
pub(crate) type Responses = BoxStream<'static, Result<Bytes, Failure>>;

/// Returns the paths on which a method is served.
pub(crate) fn paths(method: Rpc) -> &'static [Path] {
    match json_path(method) {
        Some(_) => &[Path::Direct, Path::Services, Path::Json, Path::WebSocket],
        None => &[Path::Direct, Path::Services],
    }
}

fn json_path(method: Rpc) -> Option<String> {
    let path = method.json_paths().first()?;
    Some(format!("/v3/{path}"))
}

/// Returns a request with its gRPC header. Ignores the fields that the method does not have.
fn encode(method: Rpc, request: &Value) -> Bytes {
    let message = match gateway::audit::request_descriptor(method) {
        Some(descriptor) => {
            let options = DeserializeOptions::new().deny_unknown_fields(false);
            let message = DynamicMessage::deserialize_with_options(descriptor, request.clone(), &options);
            message.unwrap().encode_to_vec()
        }
        // `list_services` of reflection, which health checks ignore.
        None => vec![0x3a, 0],
    };
    let len = (message.len() as u32).to_be_bytes();
    [&[0][..], &len, &message].concat().into()
}

/// Returns a request without the fields that the method does not have, which a write could reject as misplaced.
fn to_json(method: Rpc, request: &Value) -> String {
    let mut request = request.clone();
    if let Some((descriptor, fields)) =
        gateway::audit::request_descriptor(method).zip(request.as_object_mut())
    {
        fields.retain(|name, _| {
            descriptor
                .fields()
                .any(|field| [field.name(), field.json_name()].contains(&&**name))
        });
    }
    request.to_string()
}

/// Begins a call on a connection of its own.
pub(crate) async fn call(
    server: &Server,
    path: Path,
    method: Rpc,
    request: &Value,
    token: Option<&str>,
) -> Responses {
    let socket = TcpStream::connect(server.address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let (uri, content_type, parts) = match path {
        Path::WebSocket => return call_over_websocket(socket, method, request, token).await,
        Path::Json => {
            let body = Bytes::from(to_json(method, request));
            (json_path(method).unwrap(), "application/json", vec![body])
        }
        Path::Direct => (method.path(), "application/grpc", vec![encode(method, request)]),
        Path::Services => {
            let mut rest = encode(method, request);
            (method.path(), "application/grpc", vec![rest.split_to(5), rest])
        }
    };
    let frames = parts
        .into_iter()
        .map(|part| Ok::<_, Infallible>(Frame::data(part)));
    // Streams of requests stay open.
    let end = stream::pending().take(usize::from(method.kind() == Kind::BidiStream));
    let body = StreamBody::new(stream::iter(frames).chain(end));
    let mut request = Request::post(format!("http://localhost{uri}")).header("content-type", content_type);
    if let Some(token) = token {
        request = request.header("authorization", token);
    }
    let (mut sender, connection) = hyper::client::conn::http2::Builder::new(TokioExecutor::new())
        .initial_stream_window_size(65_535)
        .handshake(TokioIo::new(socket))
        .await
        .unwrap();
    tokio::spawn(connection);
    let response = within(sender.send_request(request.body(body).unwrap())).await;
    let (parts, body) = response.unwrap().into_parts();
    let outcome = parts.headers.get(Outcome::HEADER);
    let outcome = outcome.map(|name| name.to_str().unwrap().to_owned());
    // HTTP clients repeat a request after these.
    assert!(outcome.as_deref() != Some("applied") || ![429, 500, 503].contains(&parts.status.as_u16()));
    if let Some(message) = grpc_error(&parts.headers) {
        return stream::iter([Err(Failure { message, outcome })]).boxed();
    }
    let responses = BodyStream::new(body).map(move |frame| {
        let (data, error) = match frame.unwrap().into_data() {
            Ok(data) => (data.clone(), json_error(&data)),
            Err(trailers) => (Bytes::new(), trailers.trailers_ref().and_then(grpc_error)),
        };
        let outcome = outcome.clone();
        error.map_or(Ok(data), |message| Err(Failure { message, outcome }))
    });
    responses.boxed()
}

async fn call_over_websocket(
    socket: TcpStream,
    method: Rpc,
    request: &Value,
    token: Option<&str>,
) -> Responses {
    let url = format!("ws://localhost{}", json_path(method).unwrap());
    let mut upgrade = url.into_client_request().unwrap();
    if let Some(token) = token {
        upgrade
            .headers_mut()
            .insert("authorization", token.parse().unwrap());
    }
    let (mut socket, _) = tokio_tungstenite::client_async(upgrade, socket).await.unwrap();
    socket
        .send(Message::text(to_json(method, request)))
        .await
        .unwrap();
    let responses = socket.map(|message| {
        let data = message.unwrap().into_data();
        let outcome = None;
        json_error(&data).map_or(Ok(data), |message| Err(Failure { message, outcome }))
    });
    responses.boxed()
}

fn grpc_error(headers: &HeaderMap) -> Option<String> {
    let status = Status::from_header_map(headers)?;
    (status.code() != Code::Ok).then(|| status.message().to_owned())
}

/// Returns the message of an error at the end of some JSON.
fn json_error(data: &[u8]) -> Option<String> {
    let line = data.trim_ascii_end().rsplit(|byte| *byte == b'\n').next()?;
    let is_error = line.starts_with(br#"{"code""#) || line.starts_with(br#"{"error""#);
    let json: Value = serde_json::from_slice(is_error.then_some(line)?).ok()?;
    Some(json.get("error").unwrap_or(&json)["message"].as_str()?.to_owned())
}

/// Returns the error with which a call begins. That of a watcher is part of its first response.
pub(crate) async fn first_error(mut responses: Responses) -> Option<Failure> {
    let data = match within(responses.next()).await? {
        Ok(data) => data,
        Err(failure) => return Some(failure),
    };
    let text = String::from_utf8_lossy(&data);
    let (_, reason) = text.split_once(" desc = ")?;
    Some(Failure {
        message: reason.split('"').next()?.to_owned(),
        outcome: None,
    })
}

/// Reads all responses, and returns the error at their end.
pub(crate) async fn last_error(mut responses: Responses) -> Option<Failure> {
    loop {
        if let Err(failure) = within(responses.next()).await? {
            return Some(failure);
        }
    }
}

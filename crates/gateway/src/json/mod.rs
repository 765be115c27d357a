//! JSON gateway: the gRPC methods as JSON over HTTP under `/v3/`, compatible with grpc-gateway.
//!
//! A JSON request is converted to a gRPC request to this server and passes all checks of one; the response is converted
//! back. Only this module handles JSON. It has no code per method: the protobuf descriptors define the conversion.

mod encoder;
pub(crate) mod error;
mod frame_buffer;
mod layout;
mod lost_parts;
mod message_bytes;
mod messages;
mod metadata;
mod partial_message;
mod request;
mod response;
mod schema;
pub(crate) mod socket;
mod spellings;
mod split;
mod stream;
mod unknown_names;

use crate::call::connection::Connection;
use crate::call::response_body::ResponseBody;
use crate::call::rpc;
use crate::http::message;
use crate::messages::request_body::RequestSource;
use crate::transport::body::client_body::{ClientBody, MESSAGE_TIMEOUT};
use crate::transport::unsent::Charged;
use api::methods::{Kind, Rpc};
use bytes::{Bytes, BytesMut};
use error::{JSON, malformed};
use futures::{StreamExt, stream as streams};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use messages::MessageReader;
use request::{RequestLimiter, call_permit, json_bytes_max};
use response::{Envelope, JsonChunks};
use schema::Schema;
use std::sync::Arc;
use stream::chunked;
use tonic::Status;

/// Handles a request under `/v3/`.
pub(crate) async fn handle(connection: &Connection, request: Request<ClientBody>) -> Response<ResponseBody> {
    let Some((method, schema)) = find(request.uri().path()) else {
        return error::unary(&Status::not_found("Not Found"));
    };
    if request.method() != http::Method::POST {
        return error::unary(&Status::unimplemented("Method Not Allowed"));
    }
    match method.kind() {
        Kind::Unary => unary(connection, method, schema, request)
            .await
            .unwrap_or_else(|status| error::unary(&status)),
        _ => streaming(connection, method, schema, request)
            .await
            .unwrap_or_else(|status| error::streaming(&status)),
    }
}

/// Returns the method at a path, and its message types.
fn find(path: &str) -> Option<(Rpc, &'static Schema)> {
    let method = Rpc::find_json(path)?;
    Some((method, schema::find(method)?))
}

/// Converts the JSON objects of a body to protobuf requests of the method at `path`. No object may be larger than
/// `bytes_max`. For tests only: real calls use `handle`.
pub fn requests(path: &str, body: &[u8], bytes_max: usize) -> Result<Vec<Vec<u8>>, Status> {
    let (_, schema) = find(path).ok_or_else(|| Status::not_found("Not Found"))?;
    let mut splitter = split::JsonObjectSplitter::new(bytes_max);
    splitter.push(body);
    let mut requests = Vec::new();
    while let Some(object) = splitter.next().map_err(malformed)? {
        requests.push(schema.decode_request(&object)?);
    }
    Ok(requests)
}

async fn unary(
    connection: &Connection,
    method: Rpc,
    schema: &'static Schema,
    request: Request<ClientBody>,
) -> Result<Response<ResponseBody>, Status> {
    let request = whole_request(connection, method, schema, request).await?;
    let permit = charged(connection, call_permit(&connection.rpc_thread)).await?;
    let response = rpc::call(connection, request).await;
    let outcome = response.body().outcome();
    let headers = metadata::response(response.headers());
    let mut messages = MessageReader::new(response, None)?;
    let message = messages
        .next()
        .await?
        .ok_or_else(|| Status::internal("call ended without a response"))?;
    // The call's status follows the message.
    while messages.next().await?.is_some() {}
    drop((messages, permit));
    let first = async {
        let chunks = JsonChunks::new(schema, message, Envelope::NONE, &connection.client.memory)?;
        chunks.next().await
    };
    let (first, rest) = first.await.map_err(|cause| outcome.undelivered(cause))?;
    let Some(rest) = rest else {
        let is_charged = first.len() >= admission::memory::SMALL_BYTES;
        let mut response = message::body(StatusCode::OK, JSON, first);
        response.headers_mut().extend(headers);
        if is_charged {
            response.extensions_mut().insert(Charged);
        }
        return Ok(response);
    };
    let rest = streams::try_unfold(Some(rest), |rest| async move {
        match rest {
            Some(rest) => rest.next().await.map(Some),
            None => Ok(None),
        }
    });
    let mut response = chunked(streams::once(async { Ok(first) }).chain(rest));
    response.headers_mut().extend(headers);
    Ok(response)
}

async fn streaming(
    connection: &Connection,
    method: Rpc,
    schema: &'static Schema,
    request: Request<ClientBody>,
) -> Result<Response<ResponseBody>, Status> {
    let request = match method.kind() {
        Kind::BidiStream => {
            let (parts, body) = request.into_parts();
            let request = metadata::request(schema, &parts.headers, ());
            let limiter = RequestLimiter::new(connection, method, &request);
            let body = stream::requests(body, schema, json_bytes_max(&connection.rpc_thread), limiter);
            request.map(|()| RequestSource::Json(body))
        }
        _ => whole_request(connection, method, schema, request).await?,
    };
    let permit = charged(connection, call_permit(&connection.rpc_thread)).await?;
    let memory = Arc::clone(&connection.client.memory);
    let messages = MessageReader::new(rpc::call(connection, request).await, Some(Arc::clone(&memory)))?;
    stream::responses(messages, schema, memory, permit).await
}

/// Builds the gRPC request for a body with a single message.
async fn whole_request(
    connection: &Connection,
    method: Rpc,
    schema: &'static Schema,
    request: Request<ClientBody>,
) -> Result<Request<RequestSource>, Status> {
    let (parts, body) = request.into_parts();
    let request = metadata::request(schema, &parts.headers, ());
    let mut limiter = RequestLimiter::new(connection, method, &request);
    let body = charged(connection, collect(body, &mut limiter));
    let body = tokio::time::timeout(MESSAGE_TIMEOUT, body).await;
    let body = body.map_err(|_| request::timed_out())??;
    let framed = request::convert(schema, body, &connection.client.memory).await?;
    let body = UnsyncBoxBody::new(Full::new(framed).map_err(|never| match never {}));
    Ok(request.map(|()| RequestSource::Json(body)))
}

/// Charges a request while it waits for a step that precedes its call. Over HTTP/2, one client can have thousands.
async fn charged<T>(
    connection: &Connection,
    step: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    /// The state of a request, and a small body.
    const WAITING_BYTES: usize = 2 * admission::memory::SMALL_BYTES;
    let _charge = connection.client.memory.charge(WAITING_BYTES)?;
    step.await
}

/// Reads a whole body.
async fn collect(mut body: ClientBody, limiter: &mut RequestLimiter) -> Result<Bytes, Status> {
    let mut collected = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame?;
        if let Some(data) = frame.data_ref() {
            limiter.received(collected.len() + data.len()).await?;
            collected.extend_from_slice(data);
        }
    }
    Ok(collected.freeze())
}

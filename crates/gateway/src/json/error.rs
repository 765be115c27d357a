//! Converts gRPC errors to JSON.

use crate::call::response_body::ResponseBody;
use crate::http::message;
use crate::transport::error_text::bounded;
use api::outcome::Outcome;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use serde_json::json;
use tonic::{Code, Status};

pub(super) const JSON: &str = "application/json";

/// Returns the error for a message that is not JSON or does not match the schema.
pub(super) fn malformed(error: impl std::fmt::Display) -> Status {
    Status::new(Code::InvalidArgument, bounded(&error.to_string()))
}

/// Returns the error response of a unary call.
pub(crate) fn unary(status: &Status) -> Response<ResponseBody> {
    respond(status, object(status))
}

/// Returns the error response of a stream that failed before its first message.
pub(super) fn streaming(status: &Status) -> Response<ResponseBody> {
    respond(status, json!({ "error": object(status) }))
}

/// Returns the error as a WebSocket text message.
pub(super) fn text(status: &Status, stream: bool) -> String {
    match stream {
        true => json!({ "error": object(status) }).to_string(),
        false => object(status).to_string(),
    }
}

/// Returns the error as the last line of a stream.
pub(super) fn line(status: &Status) -> Bytes {
    let mut line = json!({ "error": object(status) }).to_string();
    line.push('\n');
    line.into()
}

fn object(status: &Status) -> serde_json::Value {
    json!({ "code": status.code() as i32, "message": bounded(status.message()) })
}

fn respond(status: &Status, body: serde_json::Value) -> Response<ResponseBody> {
    let outcome = Outcome::in_metadata(status);
    let code = match outcome {
        // HTTP clients repeat a request after 429.
        Some(Outcome::Applied) => StatusCode::INSUFFICIENT_STORAGE,
        _ => http_status(status.code()),
    };
    let mut response = message::body(code, JSON, body.to_string());
    if let Some(outcome) = outcome {
        let name = HeaderValue::from_static(outcome.name());
        response.headers_mut().insert(Outcome::HEADER, name);
    }
    if status.code() == Code::Unauthenticated
        && let Ok(message) = HeaderValue::from_str(&bounded(status.message()))
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, message);
    }
    response
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::from_u16(499).unwrap_or(StatusCode::BAD_REQUEST),
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

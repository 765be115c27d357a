//! Parts of requests and responses that are not gRPC.

use crate::call::response_body::ResponseBody;
use crate::transport::error_text::bounded;
use bytes::Bytes;
use http::{Response, StatusCode, header};
use http_body_util::Full;

pub(crate) fn not_found() -> Response<ResponseBody> {
    text(StatusCode::NOT_FOUND, "404 page not found\n")
}

pub(crate) fn method_not_allowed() -> Response<ResponseBody> {
    let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    response
        .headers_mut()
        .insert(header::ALLOW, http::HeaderValue::from_static("GET"));
    response
}

/// Returns a plain text response. That of an error is bounded.
pub(crate) fn text(status: StatusCode, text: impl Into<Bytes>) -> Response<ResponseBody> {
    let mut text = text.into();
    if !status.is_success() {
        text = bounded(&String::from_utf8_lossy(&text)).into_owned().into();
    }
    body(status, "text/plain; charset=utf-8", text)
}

/// Returns a response with a complete body.
pub(crate) fn body(
    status: StatusCode,
    kind: &'static str,
    bytes: impl Into<Bytes>,
) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::Whole(Full::new(bytes.into())));
    *response.status_mut() = status;
    let kind = http::HeaderValue::from_static(kind);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}

/// Returns the values of a query parameter. They are not percent-decoded: no accepted value needs it.
pub(crate) fn query<'a>(uri: &'a http::Uri, key: &'a str) -> impl Iterator<Item = &'a str> {
    uri.query()
        .unwrap_or_default()
        .split('&')
        .filter_map(move |pair| match pair.split_once('=') {
            Some((name, value)) => (name == key).then_some(value),
            None => (pair == key).then_some(""),
        })
}

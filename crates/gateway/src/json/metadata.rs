//! Converts between the headers of HTTP and the metadata of a gRPC call.

use super::schema::Schema;
use crate::services::auth::NO_PASSWORD;
use http::{HeaderMap, HeaderName, HeaderValue, Request, header};

/// Headers that are passed on unchanged.
const FORWARDED: &[(&str, &str)] = &[
    ("authorization", "authorization"),
    ("grpc-timeout", "grpc-timeout"),
    ("user-agent", "user-agent"),
];
/// Prefix that marks a header as metadata of the call.
const PREFIX: &str = "grpc-metadata-";
/// Metadata that clients cannot set, because it describes the encoding of the gRPC messages.
const RESERVED: &[&str] = &[
    "content-type",
    "te",
    "grpc-encoding",
    "grpc-accept-encoding",
    "content-length",
];

/// Returns the metadata of a response that JSON clients get as a header.
pub(super) fn response(metadata: &HeaderMap) -> Option<(HeaderName, HeaderValue)> {
    let value = metadata.get(NO_PASSWORD)?;
    Some((HeaderName::from_static(NO_PASSWORD), value.clone()))
}

/// Builds the gRPC request for an HTTP request.
pub(super) fn request<B>(schema: &Schema, headers: &HeaderMap, body: B) -> Request<B> {
    let mut request = Request::new(body);
    *request.uri_mut() = schema.path.clone();
    let metadata = request.headers_mut();
    metadata.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    for (from, to) in FORWARDED {
        if let Some(value) = headers.get(*from) {
            metadata.append(HeaderName::from_static(to), value.clone());
        }
    }
    for (name, value) in headers {
        let name = name
            .as_str()
            .strip_prefix(PREFIX)
            .filter(|name| !RESERVED.contains(name));
        if let Some(name) = name.and_then(|name| HeaderName::from_bytes(name.as_bytes()).ok()) {
            metadata.append(name, value.clone());
        }
    }
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_and_prefixed_headers_reach_the_call() {
        let headers: HeaderMap = [
            ("authorization", "Bearer abc.1"),
            ("grpc-metadata-hasleader", "true"),
            ("grpc-metadata-content-type", "text/html"),
            ("grpc-timeout", "5S"),
            ("cookie", "secret"),
        ]
        .into_iter()
        .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
        .collect();
        let schema = crate::json::schema::find(api::methods::Rpc::Put).unwrap();
        let call = request(schema, &headers, ());
        assert_eq!(call.uri(), "/etcdserverpb.KV/Put");
        let metadata = call.headers();
        assert_eq!(metadata["authorization"], "Bearer abc.1");
        assert_eq!(metadata["hasleader"], "true");
        assert_eq!(metadata["content-type"], "application/grpc");
        assert_eq!(metadata["grpc-timeout"], "5S");
        assert_eq!(metadata.len(), 4);
    }
}

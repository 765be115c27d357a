//! Tells gRPC calls from other requests.

use http::{HeaderValue, Request, Version, header};

/// Returns whether a request is a gRPC call. gRPC over HTTP/1 would let web pages bypass the access checks of other
/// requests.
pub fn is_call<B>(request: &Request<B>) -> bool {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    request.version() == Version::HTTP_2 && is_grpc(content_type.map(HeaderValue::as_bytes))
}

/// Returns whether the content type is gRPC: `application/grpc`, optionally with `+proto` or a parameter.
/// `application/grpc-web` is a different protocol.
pub(crate) fn is_grpc(content_type: Option<&[u8]>) -> bool {
    let rest = content_type.and_then(|kind| kind.strip_prefix(b"application/grpc"));
    matches!(rest.map(<[u8]>::first), Some(None | Some(b'+' | b';')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_is_recognized_by_its_content_type() {
        let check = |kind: &str| is_grpc(Some(kind.as_bytes()));
        assert!(
            check("application/grpc") && check("application/grpc+proto") && check("application/grpc;x=y")
        );
        assert!(!check("application/grpc-web") && !check("application/json") && !is_grpc(None));
    }
}

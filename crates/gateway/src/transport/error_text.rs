//! Bounds the text of errors, which can quote a request at several times its size.
//!
//! The transport applies [`bound_headers`] to all headers and trailers, so no service has to remember it. An error in a
//! body or in a watch response is encoded earlier, and each such format has one constructor, which calls [`bounded`].

use http::HeaderMap;
use std::borrow::Cow;
use tonic::Status;

/// Percent-encoding can triple this, and gRPC's libraries accept 8 KiB of trailers.
const BYTES_MAX: usize = 2048;
/// Errors up to this length are part of the cost of their call. All of etcd's errors are.
pub(super) const SHORT_BYTES: usize = 256;

/// Returns the text of an error as a client gets it.
pub(crate) fn bounded(text: &str) -> Cow<'_, str> {
    support::quoting::shorten(text, BYTES_MAX)
}

/// Bounds the message of a status before it is encoded, and keeps its other parts.
pub(crate) fn bounded_status(status: Status) -> Status {
    let Cow::Owned(message) = bounded(status.message()) else {
        return status;
    };
    Status::with_metadata(status.code(), message, status.metadata().clone())
}

/// Bounds the error in gRPC's headers or trailers.
pub(super) fn bound_headers(headers: &mut HeaderMap) {
    shorten_headers(headers, BYTES_MAX);
}

pub(super) fn shorten_headers(headers: &mut HeaderMap, bytes_max: usize) {
    let Some(encoded) = headers.get_mut(Status::GRPC_MESSAGE) else {
        return;
    };
    if encoded.len() <= bytes_max {
        return;
    }
    let message = percent_encoding::percent_decode(encoded.as_bytes()).decode_utf8_lossy();
    let mut short = HeaderMap::new();
    // Cannot fail, because the message is percent-encoded again.
    let _ = Status::unknown(support::quoting::shorten(&message, bytes_max)).add_header(&mut short);
    if let Some(short) = short.remove(Status::GRPC_MESSAGE) {
        *encoded = short;
    }
}

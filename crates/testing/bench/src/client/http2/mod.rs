//! HTTP/2 (RFC 9113) for a gRPC client, without sockets: bytes in, events out.
//!
//! This is not a library, because a general one costs as much per request as a good server. A benchmark on one machine
//! would then measure the client. Here, a request is a few dozen bytes appended to a buffer.

mod connection;
mod headers;

pub(crate) use connection::{Connection, Event, EventKind, Windows};

/// Error of a call.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message} (gRPC code {code})")]
pub(crate) struct Failure {
    /// gRPC status code.
    pub code: u32,
    /// Message from the server, or ours if the server sent none.
    pub message: String,
}

const REFUSAL: &str = "the server refused the request without processing it";

impl Failure {
    /// Returns whether the server guarantees that the request had no effect (RFC 9113, section 8.7).
    pub(crate) fn is_refusal(&self) -> bool {
        self.message == REFUSAL
    }

    /// Returns whether the request exceeds a limit of the server. Overload has the same code as gRPC's limit, so only
    /// the texts tell.
    pub(crate) fn is_too_large(&self) -> bool {
        let texts = [
            "received message larger than max",
            "request is too large",
            "too many operations in txn",
        ];
        texts.iter().any(|text| self.message.contains(text))
    }
}

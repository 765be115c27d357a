//! Events of a connection.

use crate::error::Reason;
use crate::head::Head;
use crate::streams::StreamId;
use std::sync::Arc;

/// Something that a client has sent. Data is part of the input.
#[derive(Debug)]
pub enum Event<'a> {
    /// A complete request to one of [`Options::unary_methods`](crate::Options::unary_methods).
    Unary(UnaryRequest<'a>),
    /// The head of any other request. Also that of a unary request whose message does not fit into a frame.
    Request {
        /// Number for the response.
        stream: StreamId,
        /// Header fields.
        head: Arc<Head>,
        /// Whether the request has no body.
        is_end: bool,
    },
    /// The next part of a request's body. Its bytes must be released.
    Data {
        /// Number of the request.
        stream: StreamId,
        /// Can be empty.
        data: &'a [u8],
        /// Whether this is the last part. Trailers are checked and discarded.
        is_end: bool,
    },
    /// The stream has ended early. Responses to it are ignored from now on.
    Reset {
        /// Number of the request.
        stream: StreamId,
        /// Code that the client has sent, or with which its mistake was answered.
        reason: Reason,
    },
}

/// A complete request to a unary method.
#[derive(Clone, Debug)]
pub struct UnaryRequest<'a> {
    /// Number for the response.
    pub stream: StreamId,
    /// Header fields.
    pub head: Arc<Head>,
    /// The body: usually one message after its gRPC header.
    pub body: &'a [u8],
}

impl<'a> UnaryRequest<'a> {
    /// Returns the message without its gRPC header. `None` if it is compressed or incomplete, or if there is not exactly
    /// one.
    pub fn message(&self) -> Option<&'a [u8]> {
        let (header, message) = self.body.split_first_chunk::<MESSAGE_HEADER_LEN>()?;
        let [is_compressed, len @ ..] = header;
        (*is_compressed == 0 && u32::from_be_bytes(*len) as usize == message.len()).then_some(message)
    }
}

/// Length of a message's gRPC header: compression flag and length.
pub(crate) const MESSAGE_HEADER_LEN: usize = 5;

//! Reads and writes the messages in a gRPC body.

use super::message_bytes::MessageBytes;
use crate::call::response_body::ResponseBody;
use admission::memory::{ConnectionMemory, SMALL_BYTES};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::Response;
use http_body_util::BodyExt;
use std::sync::Arc;
use tonic::Status;

/// Length of a message's gRPC header.
const HEADER: usize = 5;

/// Reads a call's response message by message.
pub(super) struct MessageReader {
    body: ResponseBody,
    buffer: MessageBytes,
    ended: bool,
    /// Charged for the messages of a stream. The response of a unary call is already charged.
    memory: Option<Arc<ConnectionMemory>>,
}

impl MessageReader {
    /// Creates a reader. Fails if the headers already contain an error status.
    pub(crate) fn new(
        response: Response<ResponseBody>,
        memory: Option<Arc<ConnectionMemory>>,
    ) -> Result<MessageReader, Status> {
        match Status::from_header_map(response.headers()) {
            Some(status) if status.code() != tonic::Code::Ok => Err(status),
            _ => Ok(MessageReader {
                body: response.into_body(),
                buffer: MessageBytes::default(),
                ended: false,
                memory,
            }),
        }
    }

    /// Returns the next message; `None` once the call has ended successfully.
    pub(crate) async fn next(&mut self) -> Result<Option<MessageBytes>, Status> {
        loop {
            if let Some(message) = self.take() {
                return self.charge(message).map(Some);
            }
            // A watch sends a large revision in pieces, but JSON needs the whole message.
            if let (Some([_, len @ ..]), Some(memory)) = (self.buffer.first_bytes::<HEADER>(), &self.memory)
                && u32::from_be_bytes(len) as usize > memory.limit()
            {
                let cause = model::Rejection::ResponseTooLarge.message();
                return Err(Status::resource_exhausted(format!(
                    "{cause}, or \"fragment\": true for a watch"
                )));
            }
            if self.ended {
                return Ok(None);
            }
            match self.body.frame().await {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.buffer.push(data),
                    Err(frame) => {
                        self.ended = true;
                        let status = frame.trailers_ref().and_then(Status::from_header_map);
                        if let Some(status) = status.filter(|status| status.code() != tonic::Code::Ok) {
                            return Err(status);
                        }
                    }
                },
                Some(Err(status)) => {
                    self.ended = true;
                    return Err(status);
                }
                None => self.ended = true,
            }
        }
    }

    fn take(&mut self) -> Option<MessageBytes> {
        let [_, len @ ..] = self.buffer.first_bytes::<HEADER>()?;
        let len = u32::from_be_bytes(len) as usize;
        if self.buffer.remaining() - HEADER < len {
            return None;
        }
        self.buffer.advance(HEADER);
        Some(self.buffer.split_to(len))
    }

    fn charge(&self, message: MessageBytes) -> Result<MessageBytes, Status> {
        match &self.memory {
            Some(memory) if message.remaining() >= SMALL_BYTES && !self.body.is_watch() => {
                Ok(memory.track_chunks(message.into_buffers())?.into())
            }
            _ => Ok(message),
        }
    }
}

/// Returns a message with its gRPC header.
pub(super) fn frame(message: &[u8]) -> Result<Bytes, Status> {
    let len = u32::try_from(message.len()).map_err(|error| Status::resource_exhausted(error.to_string()))?;
    let mut framed = BytesMut::with_capacity(HEADER + message.len());
    framed.put_u8(0);
    framed.put_u32(len);
    framed.put_slice(message);
    Ok(framed.freeze())
}

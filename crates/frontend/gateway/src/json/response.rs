//! Responses as JSON. Large ones are converted in chunks, outside the RPC thread, and only as fast as the client reads
//! them: neither the whole text nor a tree of the message is ever in memory.

use super::encoder::JsonEncoder;
use super::message_bytes::MessageBytes;
use super::schema::Schema;
use admission::memory::{Charge, ConnectionMemory};
use bytes::{Buf, Bytes};
use std::sync::Arc;
use tonic::Status;

/// Messages of this size or more are converted outside the RPC thread, where they would delay other calls.
pub(super) const LARGE_MESSAGE_BYTES: usize = 64 << 10;
/// A chunk ends after the value that reaches this size.
const CHUNK_BYTES: usize = 64 << 10;
/// Charged for the chunks of one response that have not been sent: as much as the HTTP library buffers.
const UNSENT_BYTES_MAX: usize = 1 << 20;

/// Text around the message.
#[derive(Clone, Copy)]
pub(super) struct Envelope {
    pub before: &'static str,
    pub after: &'static str,
}

impl Envelope {
    /// For the response of a unary call.
    pub const NONE: Envelope = Envelope {
        before: "",
        after: "",
    };
    /// For a message of a stream.
    pub const RESULT: Envelope = Envelope {
        before: "{\"result\":",
        after: "}",
    };
    /// For a line of a stream.
    pub const LINE: Envelope = Envelope {
        before: "{\"result\":",
        after: "}\n",
    };
}

/// A response message that has not been converted completely.
pub(super) struct JsonChunks {
    encoder: JsonEncoder,
    /// Text before the next chunk.
    before: &'static str,
    after: &'static str,
    size: Size,
}

enum Size {
    /// Converted at once.
    Small(Arc<ConnectionMemory>),
    /// The charge covers all unsent chunks, so that a response that has begun cannot fail for lack of memory.
    Large(Arc<Charge>),
}

impl JsonChunks {
    /// Starts the conversion. `memory` must already be charged for the message itself.
    pub fn new(
        schema: &'static Schema,
        message: MessageBytes,
        envelope: Envelope,
        memory: &Arc<ConnectionMemory>,
    ) -> Result<JsonChunks, Status> {
        let size = match message.remaining() {
            ..LARGE_MESSAGE_BYTES => Size::Small(Arc::clone(memory)),
            // Short values become several times as long, because of the names of their fields.
            len => Size::Large(Arc::new(memory.charge((4 * len).min(UNSENT_BYTES_MAX))?)),
        };
        Ok(JsonChunks {
            encoder: schema.encoder(message),
            before: envelope.before,
            after: envelope.after,
            size,
        })
    }

    /// Returns the next chunk, and the rest unless that was the last one. The chunk is charged until it has been sent.
    pub async fn next(mut self) -> Result<(Bytes, Option<JsonChunks>), Status> {
        let charge = match &self.size {
            Size::Large(charge) => Arc::clone(charge),
            Size::Small(memory) => {
                let memory = Arc::clone(memory);
                let (json, _) = self.convert(usize::MAX)?;
                return Ok((memory.track(json)?, None));
            }
        };
        let convert = move || {
            let (json, is_last) = self.convert(CHUNK_BYTES)?;
            Ok((charge.attach(json), (!is_last).then_some(self)))
        };
        tokio::task::spawn_blocking(convert)
            .await
            .map_err(|error| Status::internal(error.to_string()))?
    }

    /// Returns the next text of at least `len_min` bytes, and whether it is the last.
    fn convert(&mut self, len_min: usize) -> Result<(Bytes, bool), Status> {
        let mut json = String::with_capacity(len_min.min(2 * self.encoder.remaining()) + 256);
        json.push_str(std::mem::take(&mut self.before));
        let is_last = self.encoder.write(&mut json, len_min)?;
        if is_last {
            json.push_str(self.after);
        }
        Ok((json.into(), is_last))
    }
}

//! Responses as JSON. Large ones are converted in chunks, outside the RPC thread, and only as fast as the client reads
//! them, so that the whole text is not in memory. The messages of streams are an exception: clients such as etcd3gw parse
//! each HTTP chunk on its own.

use super::encoder::JsonEncoder;
use super::message_bytes::MessageBytes;
use super::schema::Schema;
use crate::messages::json_memory::{UNSENT_BYTES_MAX, text_bytes};
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use bytes::{Buf, Bytes};
use std::sync::Arc;
use tonic::Status;

/// Messages of this size or more are converted outside the RPC thread, where they would delay other calls.
pub(super) const LARGE_MESSAGE_BYTES: usize = 64 << 10;
/// A chunk ends after the value that reaches this size.
const CHUNK_BYTES: usize = 64 << 10;

/// Text around the message.
#[derive(Clone, Copy)]
pub(super) struct Envelope {
    pub(crate) before: &'static str,
    pub(crate) after: &'static str,
    /// Length up to which the text is one chunk, if there is memory for it.
    whole_max: usize,
}

impl Envelope {
    /// For the response of a unary call.
    pub(crate) const NONE: Envelope = Envelope {
        before: "",
        after: "",
        whole_max: 0,
    };
    /// For a message of a stream.
    pub(crate) const RESULT: Envelope = Envelope {
        before: "{\"result\":",
        after: "}",
        // The WebSocket library keeps a buffer of the size of its largest frame.
        whole_max: 4 << 20,
    };
    /// For a line of a stream.
    pub(crate) const LINE: Envelope = Envelope {
        before: "{\"result\":",
        after: "}\n",
        whole_max: usize::MAX,
    };
}

/// A response message that has not been converted completely.
pub(super) struct JsonChunks {
    encoder: JsonEncoder,
    /// Text before the next chunk.
    before: &'static str,
    after: &'static str,
    /// Zero after the first chunk.
    whole_max: usize,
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
    pub(crate) fn new(
        schema: &'static Schema,
        message: MessageBytes,
        envelope: Envelope,
        memory: &Arc<ConnectionMemory>,
    ) -> Result<JsonChunks, Status> {
        let size = match message.remaining() {
            ..LARGE_MESSAGE_BYTES => Size::Small(Arc::clone(memory)),
            len => Size::Large(memory.transfer(text_bytes(len))),
        };
        Ok(JsonChunks {
            encoder: schema.encoder(message),
            before: envelope.before,
            after: envelope.after,
            whole_max: envelope.whole_max,
            size,
        })
    }

    /// Returns the next chunk, and the rest unless that was the last one. The chunk is charged until it has been sent.
    pub(crate) async fn next(mut self) -> Result<(Bytes, Option<JsonChunks>), Status> {
        let charge = match &self.size {
            Size::Large(charge) => Arc::clone(charge),
            Size::Small(memory) => {
                let memory = Arc::clone(memory);
                let (json, _) = self.convert(usize::MAX, |_| false)?;
                let is_small = json.len() < SMALL_BYTES;
                return Ok((
                    if is_small {
                        json
                    } else {
                        memory.transfer(json.len()).attach(json)
                    },
                    None,
                ));
            }
        };
        let _work = charge.begin_work();
        let convert = move || {
            let whole_max = std::mem::take(&mut self.whole_max);
            // Without memory for the whole text, several chunks are better than an error.
            let is_covered = |len| len <= UNSENT_BYTES_MAX || charge.resize(len).is_ok();
            let continues = |len| len < whole_max && is_covered(len + CHUNK_BYTES);
            let (json, is_last) = self.convert(CHUNK_BYTES, continues)?;
            if whole_max > 0 && is_last {
                // The last step can exceed the charge by one value, as any chunk can.
                let _ = charge.resize(json.len());
            }
            Ok((charge.attach(json), (!is_last).then_some(self)))
        };
        tokio::task::spawn_blocking(convert)
            .await
            .map_err(|error| Status::internal(error.to_string()))?
    }

    /// Returns the next text, and whether it is the last. Converts `len_min` bytes at a time, while `continues` accepts the
    /// length so far.
    fn convert(
        &mut self,
        len_min: usize,
        continues: impl Fn(usize) -> bool,
    ) -> Result<(Bytes, bool), Status> {
        let mut json = String::with_capacity(len_min.min(2 * self.encoder.remaining()) + 256);
        json.push_str(std::mem::take(&mut self.before));
        let mut is_last = self.encoder.write(&mut json, len_min)?;
        while !is_last && continues(json.len()) {
            let len_min = json.len() + len_min;
            is_last = self.encoder.write(&mut json, len_min)?;
        }
        if is_last {
            json.push_str(self.after);
        }
        Ok((json.into(), is_last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use admission::memory::MemoryAccount;
    use api::methods::Rpc;
    use model::pb::etcdserverpb::WatchResponse;
    use prost::Message;

    /// Returns the chunks of a line of 4 MB. Checks that each is charged until it is dropped.
    async fn chunks(memory_max: usize) -> Vec<Vec<u8>> {
        let kv = model::encode_key_value(b"key", 2, 2, 1, &[7; 3000], 0);
        let response = WatchResponse {
            events: vec![model::encode_event(model::EventKind::Put, &kv, b""); 1000],
            ..Default::default()
        };
        let message = Bytes::from(response.encode_to_vec()).into();
        let schema = super::super::schema::find(Rpc::Watch).unwrap();
        let memory = MemoryAccount::new(memory_max).connect(None);
        let mut rest = Some(JsonChunks::new(schema, message, Envelope::LINE, &memory).unwrap());
        let mut chunks = Vec::new();
        while let Some(line) = rest {
            let chunk;
            (chunk, rest) = line.next().await.unwrap();
            assert!(memory.used() + CHUNK_BYTES >= chunk.len());
            chunks.push(chunk.to_vec());
        }
        assert_eq!(memory.used(), 0);
        chunks
    }

    /// Fault: etcd3gw stops watching at a large event, or the whole text is held without a charge.
    #[tokio::test]
    async fn a_line_is_one_chunk_unless_memory_is_short() {
        let (whole, parts) = (chunks(8 << 20).await, chunks(2 << 20).await);
        assert!(whole.len() == 1 && parts.len() > 1);
        assert_eq!(whole[0], parts.concat());
    }
}

//! Responses to a client, whose events are encoded once for all watchers that receive the same ones.
//!
//! A response is a small message followed by a reference to the events, which protobuf allows to come last.

use bytes::{BufMut, Bytes, BytesMut};
use model::pb::etcdserverpb::WatchResponse;
use prost::encoding::{WireType, decode_varint, encode_key, encode_varint, encoded_len_varint, key_len};

/// Field number of `events` in `WatchResponse`.
const EVENTS: u32 = 11;

/// Watch id of responses that do not belong to a single watcher.
pub const NO_WATCH: i64 = -1;

/// Returns the length of an event as a field of a response.
pub(crate) fn field_len(event_len: usize) -> usize {
    key_len(EVENTS) + encoded_len_varint(event_len as u64) + event_len
}

/// A response on a watch stream.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Response {
    /// The response without the encoded events. Its header has only the revision.
    pub message: WatchResponse,
    /// The events, if other watchers receive the same ones. The message has none then.
    pub encoded: Option<EncodedEvents>,
}

impl Response {
    /// Returns the number of events.
    pub fn events(&self) -> usize {
        match &self.encoded {
            Some(encoded) => encoded.count,
            None => self.message.events.len(),
        }
    }

    /// Returns the revision of the first event.
    pub(crate) fn first_revision(&self) -> Option<model::Revision> {
        let event = match &self.encoded {
            Some(encoded) => encoded.clone().split().next()?,
            None => self.message.events.first()?.clone(),
        };
        let event: model::pb::mvccpb::Event = prost::Message::decode(event).ok()?;
        Some(model::Revision(mvcc::Kv::decode(event.kv).ok()?.modified))
    }

    /// Converts the response to a single message.
    pub fn into_message(self) -> WatchResponse {
        let Response { mut message, encoded } = self;
        if let Some(encoded) = encoded {
            message.events.extend(encoded.split());
        }
        message
    }
}

impl From<WatchResponse> for Response {
    fn from(message: WatchResponse) -> Response {
        Response {
            message,
            encoded: None,
        }
    }
}

/// The field `events` of a `WatchResponse` in wire format, to be appended to all other fields. Clones share their
/// memory.
#[derive(Clone, PartialEq, Debug)]
pub struct EncodedEvents {
    bytes: Bytes,
    count: usize,
}

impl EncodedEvents {
    /// Encodes the field from events that are already in wire format.
    pub fn new(events: &[Bytes]) -> EncodedEvents {
        let mut bytes = BytesMut::with_capacity(events.iter().map(|event| field_len(event.len())).sum());
        for event in events {
            encode_key(EVENTS, WireType::LengthDelimited, &mut bytes);
            encode_varint(event.len() as u64, &mut bytes);
            bytes.put_slice(event);
        }
        EncodedEvents {
            bytes: bytes.freeze(),
            count: events.len(),
        }
    }

    /// Returns the encoded field.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the encoded field, still in shared memory.
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Returns whether both are the same events in the same memory.
    pub(crate) fn is_same(&self, other: &EncodedEvents) -> bool {
        self.count == other.count && self.bytes.as_ptr() == other.bytes.as_ptr()
    }

    /// Splits the field into events, still in shared memory.
    fn split(self) -> impl Iterator<Item = Bytes> {
        let mut rest = self.bytes;
        (0..self.count).map_while(move |_| {
            // Encoded by `new`: the tag, the length, and the event.
            decode_varint(&mut rest).ok()?;
            let len = decode_varint(&mut rest).ok()?;
            Some(rest.split_to(len as usize))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    /// The fault: clients cannot decode the manually encoded events.
    #[test]
    fn encoded_events_match_a_protobuf_message() {
        let events: Vec<Bytes> = [0, 1, 127, 128, 20_000]
            .map(|len| Bytes::from(vec![7; len]))
            .into();
        let head = WatchResponse {
            watch_id: 3,
            ..Default::default()
        };
        let response = Response {
            message: head.clone(),
            encoded: Some(EncodedEvents::new(&events)),
        };
        let whole = WatchResponse { events, ..head };
        let wire = [
            response.message.encode_to_vec(),
            EncodedEvents::new(&whole.events).bytes().to_vec(),
        ]
        .concat();
        assert_eq!(wire, whole.encode_to_vec());
        assert_eq!(response.events(), 5);
        assert_eq!(response.into_message(), whole);
    }
}

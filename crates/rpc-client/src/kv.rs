//! Decoding of the stored values and events in responses.

use crate::{Error, Result};
use bytes::Bytes;
use model::pb::mvccpb::event::EventType;
use model::pb::mvccpb::{self, KeyValue};
use prost::Message;

/// A decoded event.
#[derive(Clone, PartialEq, Debug)]
pub struct Event {
    /// Put or delete.
    pub kind: EventType,
    /// The new version. For a delete, only key and revision.
    pub kv: KeyValue,
    /// The previous version, if it was requested and existed.
    pub prev_kv: Option<KeyValue>,
}

/// Decodes a stored value.
pub fn key_value(encoded: &Bytes) -> Result<KeyValue> {
    KeyValue::decode(encoded.clone()).map_err(|error| Error::Malformed(error.to_string()))
}

/// Decodes the values of a response.
pub fn key_values(encoded: &[Bytes]) -> Result<Vec<KeyValue>> {
    encoded.iter().map(key_value).collect()
}

/// Decodes an event of a watch response.
pub fn event(encoded: &Bytes) -> Result<Event> {
    let event =
        mvccpb::Event::decode(encoded.clone()).map_err(|error| Error::Malformed(error.to_string()))?;
    Ok(Event {
        kind: event.r#type(),
        kv: key_value(&event.kv)?,
        prev_kv: match event.prev_kv.is_empty() {
            true => None,
            false => Some(key_value(&event.prev_kv)?),
        },
    })
}

/// Returns the end of the range of all keys that begin with `prefix`. It is a zero byte, which means "no end", if no
/// greater key exists.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    model::KeyRange::after_prefix(prefix).unwrap_or(Bytes::from_static(&[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_before_the_next_one() {
        assert_eq!(prefix_end(b"ab"), "ac");
        assert_eq!(prefix_end(b"a\xff\xff"), "b");
        assert_eq!(prefix_end(b"\xff"), &[0][..]);
        assert_eq!(prefix_end(b""), &[0][..]);
    }
}

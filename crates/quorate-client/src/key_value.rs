//! Keys with their values, and changes to them.

use bytes::Bytes;
use model::pb::mvccpb::{self, event::EventType};
use prost::encoding::{decode_varint, encode_varint};
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// One version of a key. It is cheap to clone.
//
// A cache holds one for each key, so it is a single allocation: the key and the value, each after its length, and then
// the numbers.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct KeyValue(Arc<[u8]>);

impl KeyValue {
    pub(crate) fn new(kv: &mvccpb::KeyValue) -> KeyValue {
        let mut packed = Vec::with_capacity(kv.key.len() + kv.value.len() + 50);
        for part in [&kv.key, &kv.value] {
            encode_varint(part.len() as u64, &mut packed);
            packed.extend_from_slice(part);
        }
        for number in [kv.mod_revision, kv.create_revision, kv.version, kv.lease] {
            encode_varint(number.cast_unsigned(), &mut packed);
        }
        KeyValue(packed.into())
    }

    pub(crate) fn decode(encoded: &Bytes) -> rpc_client::Result<KeyValue> {
        Ok(KeyValue::new(&rpc_client::kv::key_value(encoded)?))
    }

    /// Returns the whole key, including any prefix.
    pub fn key(&self) -> &[u8] {
        split(&self.0).0
    }

    /// Returns the value.
    pub fn value(&self) -> &[u8] {
        split(split(&self.0).1).0
    }

    /// Returns the key as text. Bytes that aren't UTF-8 become the replacement character.
    pub fn key_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.key())
    }

    /// Returns the value as text. Bytes that aren't UTF-8 become the replacement character.
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.value())
    }

    /// Returns the revision of the key's last change.
    pub fn revision(&self) -> i64 {
        self.numbers()[0]
    }

    /// Returns the revision at which the key was created.
    pub fn create_revision(&self) -> i64 {
        self.numbers()[1]
    }

    /// Returns how many times the key has been written since it was created, starting at 1.
    pub fn version(&self) -> i64 {
        self.numbers()[2]
    }

    /// Returns the ID of the lease that the key is attached to.
    pub fn lease(&self) -> Option<i64> {
        Some(self.numbers()[3]).filter(|id| *id != 0)
    }

    /// Like `==`, but does not read the bytes of clones.
    pub(crate) fn is_same(&self, other: &KeyValue) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self == other
    }

    fn numbers(&self) -> [i64; 4] {
        let mut rest = split(split(&self.0).1).1;
        [(); 4].map(|()| number(&mut rest).cast_signed())
    }
}

fn number(packed: &mut &[u8]) -> u64 {
    decode_varint(packed).expect("KeyValue::new has written this number")
}

fn split(mut packed: &[u8]) -> (&[u8], &[u8]) {
    let len = number(&mut packed) as usize;
    packed.split_at(len)
}

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyValue")
            .field("key", &self.key_text())
            .field("value", &self.text())
            .field("revision", &self.revision())
            .finish_non_exhaustive()
    }
}

/// A change to one key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The key was created or changed.
    Put(KeyValue),
    /// The key was deleted. From a cache, you get its last version. From a watch, you get only the key and the revision
    /// of the deletion.
    Delete(KeyValue),
}

impl Event {
    pub(crate) fn decode(encoded: &Bytes) -> rpc_client::Result<Event> {
        let event = rpc_client::kv::event(encoded)?;
        Ok(match event.kind {
            EventType::Put => Event::Put(KeyValue::new(&event.kv)),
            EventType::Delete => Event::Delete(KeyValue::new(&event.kv)),
        })
    }

    /// Returns the key and value of either kind of event.
    pub fn key_value(&self) -> &KeyValue {
        let (Event::Put(kv) | Event::Delete(kv)) = self;
        kv
    }
}

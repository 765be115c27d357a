//! Body of a snapshot: a length and an encoded `MsgSnap`, then etcd's database file up to the end of the body. Neither
//! part has a checksum, and the length of the file is not sent.
//!
//! The data in the message is the store of etcd's v2 API, of which only the members remain. etcd 3.7 saves it without
//! reading it. Older versions panic if it lacks a member.

use super::message::{Message, copy_except, kind};
use super::stream::take_with_length;
use bytes::{BufMut, Bytes, BytesMut};
use raft_engine::wire::{Fields, Malformed, Value, put_bytes, put_number};

/// Largest accepted message before the database; etcd's limit.
const MESSAGE_BYTES_MAX: u64 = 64 << 20;

/// Position in the log and configuration of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMetadata {
    /// Index of the last entry that the database includes.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Encoded `raftpb.ConfState` at that entry.
    pub configuration: Bytes,
}

/// Removes the message from the beginning of a body. Returns `None` if it is incomplete: call again with more bytes.
pub fn decode_message(buffer: &mut BytesMut) -> Result<Option<Message>, Malformed> {
    let Some(encoded) = take_with_length(buffer, 0, MESSAGE_BYTES_MAX)? else {
        return Ok(None);
    };
    let message = Message::decode(encoded)?;
    match message.kind {
        kind::SNAPSHOT => Ok(Some(message)),
        _ => Err("message before a database is not a snapshot"),
    }
}

/// Returns the beginning of a body, before the database.
pub fn encode_message(message: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(message.len() + 8);
    out.put_u64(message.len() as u64);
    out.put_slice(message);
    out.freeze()
}

/// Returns the metadata of a snapshot message.
pub fn metadata(message: &Message) -> Result<SnapshotMetadata, Malformed> {
    let mut metadata = SnapshotMetadata::default();
    let mut snapshot = Fields::new(message.snapshot.clone());
    while let Some((field, value)) = snapshot.next_field()? {
        if field != 2 {
            continue;
        }
        let mut fields = Fields::new(value.bytes()?);
        while let Some((field, value)) = fields.next_field()? {
            match field {
                1 => metadata.configuration = value.bytes()?,
                2 => metadata.index = value.number()?,
                3 => metadata.term = value.number()?,
                _ => {}
            }
        }
    }
    Ok(metadata)
}

/// Returns the data of a snapshot message.
pub(crate) fn data(message: &Message) -> Result<Bytes, Malformed> {
    let mut snapshot = Fields::new(message.snapshot.clone());
    while let Some((field, value)) = snapshot.next_field()? {
        if field == 1 {
            return value.bytes();
        }
    }
    Ok(Bytes::new())
}

/// Returns the message without its data, which raft has no use for.
pub fn without_data(message: &Message) -> Result<Bytes, Malformed> {
    let mut snapshot = Vec::new();
    copy_except(message.snapshot.clone(), 1, &mut snapshot)?;
    message.replace(9, &Value::Bytes(snapshot.into()))
}

/// Returns the message for another snapshot of the same state machine.
pub fn with_snapshot(
    message: &Message,
    metadata: &SnapshotMetadata,
    data: &[u8],
) -> Result<Bytes, Malformed> {
    let mut encoded = Vec::with_capacity(metadata.configuration.len() + 32);
    put_bytes(&mut encoded, 1, &metadata.configuration);
    put_number(&mut encoded, 2, metadata.index);
    put_number(&mut encoded, 3, metadata.term);
    let mut snapshot = Vec::with_capacity(data.len() + encoded.len() + 16);
    put_bytes(&mut snapshot, 1, data);
    put_bytes(&mut snapshot, 2, &encoded);
    message.replace(9, &Value::Bytes(snapshot.into()))
}

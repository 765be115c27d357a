//! Raft messages, as far as this protocol must read them. Their encoding is the same in etcd and here.

use bytes::Bytes;
use raft_engine::wire::{Fields, Malformed, Value, put_bytes, put_number};

/// etcd's numbers of message types (`raftpb.MessageType`).
pub(crate) mod kind {
    #![allow(missing_docs)]
    pub(crate) const PROPOSE: u64 = 2;
    pub(crate) const APPEND: u64 = 3;
    pub(crate) const APPEND_RESPONSE: u64 = 4;
    pub(crate) const SNAPSHOT: u64 = 7;
    pub(crate) const HEARTBEAT: u64 = 8;
    pub(crate) const HEARTBEAT_RESPONSE: u64 = 9;
    pub(crate) const TIMEOUT_NOW: u64 = 14;
    pub(crate) const READ_INDEX: u64 = 15;
    pub(crate) const READ_INDEX_RESPONSE: u64 = 16;
    pub(crate) const PRE_VOTE_RESPONSE: u64 = 18;
}

/// A raft message. Entries are slices of the encoded message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// Type, see `kind`.
    pub kind: u64,
    /// ID of the receiver.
    pub to: u64,
    /// ID of the sender.
    pub from: u64,
    /// Term of the sender; 0 in proposals and read requests.
    pub term: u64,
    /// Term of the entry before `entries`.
    pub log_term: u64,
    /// Index of the entry before `entries`.
    pub index: u64,
    /// Committed index.
    pub commit: u64,
    /// Encoded entries.
    pub entries: Vec<Bytes>,
    /// Context of a heartbeat or vote.
    pub context: Bytes,
    /// Encoded snapshot; empty in other messages.
    pub snapshot: Bytes,
    encoded: Bytes,
}

/// A log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// 0 for a request, 1 for a configuration change, 2 for one of several steps.
    pub kind: u64,
    /// Term in which it was appended.
    pub term: u64,
    /// Position in the log.
    pub index: u64,
    /// Encoded request or change.
    pub data: Bytes,
}

impl Message {
    /// Decodes a message.
    pub fn decode(encoded: Bytes) -> Result<Self, Malformed> {
        let mut message = Self {
            kind: 0,
            to: 0,
            from: 0,
            term: 0,
            log_term: 0,
            index: 0,
            commit: 0,
            entries: Vec::new(),
            context: Bytes::new(),
            snapshot: Bytes::new(),
            encoded: encoded.clone(),
        };
        let mut fields = Fields::new(encoded);
        while let Some((field, value)) = fields.next_field()? {
            match field {
                1 => message.kind = value.number()?,
                2 => message.to = value.number()?,
                3 => message.from = value.number()?,
                4 => message.term = value.number()?,
                5 => message.log_term = value.number()?,
                6 => message.index = value.number()?,
                7 => message.entries.push(value.bytes()?),
                8 => message.commit = value.number()?,
                9 => message.snapshot = value.bytes()?,
                12 => message.context = value.bytes()?,
                _ => {}
            }
        }
        Ok(message)
    }

    /// Returns the message as it was encoded by its sender.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// Returns whether this is a heartbeat of the connection, which raft must not see.
    pub(crate) fn is_connection_heartbeat(&self) -> bool {
        self.kind == kind::HEARTBEAT && self.from == 0 && self.to == 0
    }

    /// Returns the message with another value of one field. Keeps fields that this type does not know.
    pub(crate) fn replace(&self, replaced: u32, new: &Value) -> Result<Bytes, Malformed> {
        let mut out = Vec::with_capacity(self.encoded.len() + 32);
        copy_except(self.encoded.clone(), replaced, &mut out)?;
        match new {
            Value::Varint(number) => put_number(&mut out, replaced, *number),
            Value::Bytes(bytes) => put_bytes(&mut out, replaced, bytes),
            Value::Other => {}
        }
        Ok(out.into())
    }
}

/// Appends all fields of a message but one.
pub(crate) fn copy_except(encoded: Bytes, left_out: u32, out: &mut Vec<u8>) -> Result<(), Malformed> {
    let mut fields = Fields::new(encoded);
    while let Some((field, value)) = fields.next_field()? {
        match value {
            _ if field == left_out => {}
            Value::Varint(number) => put_number(out, field, number),
            Value::Bytes(bytes) => put_bytes(out, field, &bytes),
            // No known field has such a type.
            Value::Other => {}
        }
    }
    Ok(())
}

impl Entry {
    /// Decodes an entry.
    pub fn decode(encoded: Bytes) -> Result<Self, Malformed> {
        let mut entry = Self::default();
        let mut fields = Fields::new(encoded);
        while let Some((field, value)) = fields.next_field()? {
            match field {
                1 => entry.kind = value.number()?,
                2 => entry.term = value.number()?,
                3 => entry.index = value.number()?,
                4 => entry.data = value.bytes()?,
                _ => {}
            }
        }
        Ok(entry)
    }
}

/// Returns whether an encoded message appends entries, without decoding all of it.
pub(crate) fn is_append(encoded: &Bytes) -> bool {
    matches!(
        Fields::new(encoded.clone()).next_field(),
        Ok(Some((1, Value::Varint(kind::APPEND))))
    )
}

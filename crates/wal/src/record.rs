//! Records of the log and their encoding.

use bytes::Bytes;
use support::varint::{get as get_varint, put as put_varint};

/// A record to append. The records of one group are made durable by the same sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Record<'a> {
    /// A raft entry. Its index is at most one past the newest. A smaller one replaces the existing entry and all after
    /// it.
    Entry {
        /// Raft's entry type: [`Entry::NORMAL`], [`Entry::CONF_CHANGE`] or [`Entry::CONF_CHANGE_V2`].
        kind: u8,
        /// Index in the raft log.
        index: u64,
        /// Term of the leader that created the entry.
        term: u64,
        /// Opaque data.
        data: &'a [u8],
    },
    /// Raft's encoded hard state. Replaces the previous one.
    State(&'a [u8]),
}

/// A raft entry that was read from the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Raft's entry type: [`Entry::NORMAL`], [`Entry::CONF_CHANGE`] or [`Entry::CONF_CHANGE_V2`].
    pub kind: u8,
    /// Index in the raft log.
    pub index: u64,
    /// Term of the leader that created the entry.
    pub term: u64,
    /// Opaque data.
    pub data: Bytes,
}

impl Entry {
    /// Type of an entry with a command, or without data.
    pub const NORMAL: u8 = 0;
    /// Type of an entry with one configuration change.
    pub const CONF_CHANGE: u8 = 1;
    /// Type of an entry with several configuration changes, for joint consensus.
    pub const CONF_CHANGE_V2: u8 = 2;

    /// Returns whether the entry is not a configuration change.
    pub fn is_normal(&self) -> bool {
        self.kind == Entry::NORMAL
    }
}

/// An index up to which the state is durable outside the log. Recovery returns the entries after the newest marker.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapshotMarker {
    /// The state contains all entries up to and including this index.
    pub index: u64,
    /// Term of the entry at `index`.
    pub term: u64,
    /// Raft's encoded ConfState at `index`; may be empty.
    pub conf_state: Bytes,
}

/// The member that owns the log: etcd's message `Metadata`, with which every segment begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Metadata {
    /// ID of the member.
    pub member: u64,
    /// ID of its cluster.
    pub cluster: u64,
}

/// Wire types in etcd's messages Entry (type 1, term 2, index 3, data 4) and Snapshot (index 1, term 2, conf_state 3).
const VARINT: u8 = 0;
const BYTES: u8 = 2;

/// Encodes an entry up to its data. Replaces the contents of `buf`.
pub(crate) fn encode_entry_header(buf: &mut Vec<u8>, kind: u8, index: u64, term: u64, data_bytes: usize) {
    buf.clear();
    put_field(buf, 1, kind.into());
    put_field(buf, 2, term);
    put_field(buf, 3, index);
    // etcd omits empty data.
    if data_bytes > 0 {
        buf.push(4 << 3 | BYTES);
        put_varint(buf, data_bytes as u64);
    }
}

/// A decoded entry that borrows its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct EntryView<'a> {
    pub(crate) kind: u8,
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) data: &'a [u8],
}

impl<'a> EntryView<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut entry = Self::default();
        for field in Fields::new(bytes) {
            match field? {
                (1, Value::Number(kind)) => entry.kind = u8::try_from(kind).ok()?,
                (2, Value::Number(term)) => entry.term = term,
                (3, Value::Number(index)) => entry.index = index,
                (4, Value::Bytes(data)) => entry.data = data,
                _ => {}
            }
        }
        Some(entry)
    }

    pub(crate) fn to_entry(self) -> Entry {
        Entry {
            kind: self.kind,
            index: self.index,
            term: self.term,
            data: Bytes::copy_from_slice(self.data),
        }
    }
}

impl SnapshotMarker {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut buf = Vec::with_capacity(32 + self.conf_state.len());
        put_field(&mut buf, 1, self.index);
        put_field(&mut buf, 2, self.term);
        if !self.conf_state.is_empty() {
            buf.push(3 << 3 | BYTES);
            put_varint(&mut buf, self.conf_state.len() as u64);
            buf.extend_from_slice(&self.conf_state);
        }
        buf
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut marker = Self::default();
        for field in Fields::new(bytes) {
            match field? {
                (1, Value::Number(index)) => marker.index = index,
                (2, Value::Number(term)) => marker.term = term,
                (3, Value::Bytes(conf_state)) => marker.conf_state = Bytes::copy_from_slice(conf_state),
                _ => {}
            }
        }
        Some(marker)
    }
}

impl Metadata {
    /// Encodes the message for [`crate::Wal::create`].
    pub fn encode(self) -> Vec<u8> {
        let mut buf = Vec::with_capacity(22);
        put_field(&mut buf, 1, self.member);
        put_field(&mut buf, 2, self.cluster);
        buf
    }

    /// Decodes [`crate::Recovered::metadata`]. Returns `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut metadata = Self::default();
        for field in Fields::new(bytes) {
            match field? {
                (1, Value::Number(member)) => metadata.member = member,
                (2, Value::Number(cluster)) => metadata.cluster = cluster,
                _ => {}
            }
        }
        Some(metadata)
    }
}

/// Returns the commit index in a hard state that etcd wrote; 0 if it has none.
pub(crate) fn commit_index(hard_state: &[u8]) -> u64 {
    let commit = Fields::new(hard_state).find_map(|field| match field {
        Some((3, Value::Number(commit))) => Some(commit),
        _ => None,
    });
    commit.unwrap_or(0)
}

fn put_field(buf: &mut Vec<u8>, number: u8, value: u64) {
    buf.push(number << 3 | VARINT);
    put_varint(buf, value);
}

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
    /// A type that no known field has.
    Other,
}

/// Iterates over the fields of a protobuf message. Returns `None` for a malformed field, and then ends.
struct Fields<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Fields<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    fn field(&mut self) -> Option<(u64, Value<'a>)> {
        let tag = get_varint(self.bytes, &mut self.at)?;
        let value = match tag & 7 {
            0 => Value::Number(get_varint(self.bytes, &mut self.at)?),
            1 => self.skip(8)?,
            2 => {
                let length = usize::try_from(get_varint(self.bytes, &mut self.at)?).ok()?;
                let start = self.at;
                self.skip(length)?;
                Value::Bytes(&self.bytes[start..self.at])
            }
            5 => self.skip(4)?,
            _ => return None,
        };
        Some((tag >> 3, value))
    }

    fn skip(&mut self, bytes: usize) -> Option<Value<'a>> {
        let end = self
            .at
            .checked_add(bytes)
            .filter(|end| *end <= self.bytes.len())?;
        self.at = end;
        Some(Value::Other)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Option<(u64, Value<'a>)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.at >= self.bytes.len() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.at = self.bytes.len();
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_encoded_as_in_etcd() {
        let metadata = Metadata {
            member: 300,
            cluster: 0,
        };
        assert_eq!(metadata.encode(), b"\x08\xac\x02\x10\x00");
        assert_eq!(Metadata::decode(&metadata.encode()), Some(metadata));
        assert_eq!(
            Metadata::decode(b"\x08\xac\x02").map(|found| found.member),
            Some(300)
        );
    }

    #[test]
    fn entry_and_marker_round_trip() {
        let mut buf = Vec::new();
        encode_entry_header(&mut buf, 1, 300, 7, 3);
        buf.extend_from_slice(b"abc");
        let entry = EntryView::decode(&buf).expect("entry");
        assert_eq!(
            entry,
            EntryView {
                kind: 1,
                index: 300,
                term: 7,
                data: b"abc"
            }
        );

        let marker = SnapshotMarker {
            index: 5,
            term: 2,
            conf_state: Bytes::from_static(b"\x08\x01"),
        };
        assert_eq!(SnapshotMarker::decode(&marker.encode()), Some(marker));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for bytes in [
            &b"\x08"[..],
            b"\x22\x05ab",
            b"\x0b",
            b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f",
        ] {
            assert_eq!(EntryView::decode(bytes), None, "{bytes:?}");
            assert_eq!(SnapshotMarker::decode(bytes), None, "{bytes:?}");
            assert_eq!(Metadata::decode(bytes), None, "{bytes:?}");
        }
    }
}

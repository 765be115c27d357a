//! Range responses in wire format. Each key-value is copied once, from the engine's memory to the buffer that the
//! connection sends.

use super::version::{VersionBytes, VersionRef};
use crate::Result;
use crate::format::kv;
use bytes::{BufMut, Bytes, BytesMut};
use model::Revision;

/// Response to a Range request. Its fields, encoded one after the other, are an `etcdserverpb.RangeResponse`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EncodedRange {
    /// Revision for the response header.
    pub revision: Revision,
    /// All `kvs` fields (tags, lengths and contents), in pieces of about 32 KiB or one large value each.
    pub kvs: Vec<Bytes>,
    /// Number of keys in `kvs`.
    pub keys: usize,
    /// Whether the limit cut off keys.
    pub more: bool,
    /// Number of keys in the range, regardless of the limit.
    pub count: i64,
}

/// Bytes per piece: two HTTP/2 frames, and the largest size that the allocator serves without a lock.
const PIECE_BYTES: usize = 32 << 10;
/// The first piece is small, because most responses are.
const FIRST_PIECE_BYTES: usize = 2 << 10;
/// Versions of at least this length are not copied if they are in shared memory.
const SHARE_MIN_BYTES: usize = 8 << 10;
/// Protobuf tag of `kvs`: field 2, length-delimited.
const TAG: u8 = 0x12;
/// Maximum bytes of the tag and the length.
const PREFIX_MAX: usize = 11;

/// Encoder for the `kvs` fields.
#[derive(Default)]
pub(crate) struct KvsEncoder {
    pieces: Vec<Bytes>,
    piece: BytesMut,
    bytes: usize,
    keys: usize,
}

impl KvsEncoder {
    pub(crate) fn push(&mut self, found: VersionRef<'_>) -> Result<()> {
        match found.full()? {
            VersionBytes::Shared(kv) => self.push_shared(kv),
            VersionBytes::Borrowed(kv) => self.push_bytes(kv),
        }
        Ok(())
    }

    pub(crate) fn push_without_value(&mut self, kv: &[u8]) -> Result<()> {
        let [head, lease] = kv::around_value(kv)?;
        let len = head.len() + lease.len();
        self.put_prefix(len, len);
        self.bytes += len;
        self.piece.extend_from_slice(head);
        self.piece.extend_from_slice(lease);
        Ok(())
    }

    pub(crate) fn push_shared(&mut self, kv: Bytes) {
        if kv.len() < SHARE_MIN_BYTES {
            return self.push_bytes(&kv);
        }
        self.put_prefix(kv.len(), 0);
        self.bytes += kv.len();
        self.end_piece();
        self.pieces.push(kv);
    }

    fn push_bytes(&mut self, kv: &[u8]) {
        self.put_prefix(kv.len(), kv.len());
        self.bytes += kv.len();
        self.piece.extend_from_slice(kv);
    }

    /// Writes tag and length of a version of `len` bytes, and reserves `room` bytes after them in the same piece.
    fn put_prefix(&mut self, len: usize, room: usize) {
        self.keys += 1;
        let needed = PREFIX_MAX + room;
        if self.piece.capacity() - self.piece.len() < needed {
            let is_first = self.pieces.is_empty() && self.piece.is_empty();
            let wanted = if is_first { FIRST_PIECE_BYTES } else { PIECE_BYTES };
            self.end_piece();
            self.piece = BytesMut::with_capacity(wanted.max(needed));
        }
        // Each append checks the capacity, so lengths below 16 KiB take only one.
        match len {
            ..0x80 => self.piece.extend_from_slice(&[TAG, len as u8]),
            0x80..0x4000 => self
                .piece
                .extend_from_slice(&[TAG, len as u8 | 0x80, (len >> 7) as u8]),
            _ => {
                self.piece.put_u8(TAG);
                prost::encoding::encode_varint(len as u64, &mut self.piece);
            }
        }
    }

    fn end_piece(&mut self) {
        if !self.piece.is_empty() {
            self.pieces.push(self.piece.split().freeze());
        }
    }

    /// Returns the length of the versions encoded so far.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the encoded versions to a response.
    pub(crate) fn finish(mut self, response: &mut EncodedRange) {
        self.end_piece();
        (response.kvs, response.keys) = (self.pieces, self.keys);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::RangeResponse;
    use prost::Message;

    #[test]
    fn pieces_concatenate_to_an_encoded_range_response() {
        let sizes = [
            0,
            1,
            127,
            128,
            300,
            5000,
            SHARE_MIN_BYTES,
            16_383,
            16_384,
            40_000,
            7,
            2 << 20,
            9,
        ];
        let mut kvs = KvsEncoder::default();
        let mut expected = RangeResponse::default();
        for (place, size) in sizes.into_iter().cycle().take(60).enumerate() {
            let kv = Bytes::from(vec![place as u8; size]);
            expected.kvs.push(kv.clone());
            if place % 2 == 0 {
                kvs.push_shared(kv);
            } else {
                kvs.push_bytes(&kv);
            }
        }
        let mut response = EncodedRange::default();
        kvs.finish(&mut response);
        assert!(response.kvs.iter().all(|piece| !piece.is_empty()));
        assert_eq!(response.kvs.concat(), expected.encode_to_vec());
        assert_eq!(response.keys, expected.kvs.len());
    }
}

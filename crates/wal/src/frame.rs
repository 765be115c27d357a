//! Encoding of one record: etcd's frame with two additional fields.
//!
//! etcd's frame is a length and a protobuf message of type, CRC and data. Its CRC runs over the data of all records,
//! but covers neither length nor type. It also cannot tell a record from old contents of a recycled file. Two added
//! fields close these gaps; etcd's readers skip them as unknown. One is a checksum of everything except the data,
//! seeded with the frame's position. The other is the number of bytes before the frame that were not durable when it
//! was written.
//!
//! ```text
//!  0        8                                              8+n      8+n+p
//!  ├────────┼──────────────────────────────────────────────┼────────┤
//!  │ length │ record, n bytes                              │ zeros  │   p: up to the next multiple of 8
//!  └────────┴──────────────────────────────────────────────┴────────┘
//!  length, little endian: n in the low 56 bits; top byte 0 if p = 0, else 0x80 | p
//!  length 0: the end of the segment, whatever follows
//! ```
//!
//! The record is a protobuf message. Its fields must appear in this order, each at most once. Anything else is a bad
//! record.
//!
//! | Field | Type | Content |
//! | --- | --- | --- |
//! | 1 `type` | varint | 1 metadata, 2 entry, 3 hard state, 4 checksum, 5 snapshot marker |
//! | 2 `crc` | varint | CRC-32C over the data of all records so far, across segments |
//! | 3 `data` | bytes | absent in checksum records |
//! | 14 `unsynced` | varint | number of bytes before this frame, in this segment, that were not known to be durable when it was written |
//! | 15 `check` | fixed 32 | CRC-32C over the segment's number and the frame's offset (8 bytes each, little endian), the length field, and the record without the bytes of `data` and without this field. The initial value is the running checksum at the start of the segment |
//!
//! Every record in a segment has fields 14 and 15, unless etcd wrote the segment. Together, the two checksums cover every
//! byte. Because `check` also depends on the position, a frame that is left over from the file's previous use, or embedded
//! in a user's value, is never mistaken for part of the segment.
//!
//! | Data of | Protobuf message |
//! | --- | --- |
//! | metadata | opaque; the same in all segments |
//! | entry | 1 type (0 normal, 1 and 2 configuration change), 2 term, 3 index, 4 data |
//! | hard state | opaque (Raft's: 1 term, 2 vote, 3 commit) |
//! | snapshot marker | 1 index, 2 term, 3 conf_state (opaque) |

use support::varint::{get as get_varint, put as put_varint};

/// Size of the length field in front of each record. Records are padded to a multiple of it, so a length field is never
/// torn.
pub(crate) const ALIGN: usize = 8;

/// Tags of the fields (protobuf field number and wire type), in the order in which they are written.
const TYPE: u8 = 1 << 3;
const CRC: u8 = 2 << 3;
const DATA: u8 = 3 << 3 | 2;
const UNSYNCED: u8 = 14 << 3;
const CHECK: u8 = 15 << 3 | 5;

/// Type of a record, with etcd's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RecordType {
    Metadata = 1,
    Entry = 2,
    State = 3,
    /// First record of each segment: carries the running CRC over from the previous segment.
    Crc = 4,
    Marker = 5,
}

impl RecordType {
    fn from_number(number: u64) -> Option<Self> {
        Some(match number {
            1 => Self::Metadata,
            2 => Self::Entry,
            3 => Self::State,
            4 => Self::Crc,
            5 => Self::Marker,
            _ => return None,
        })
    }
}

/// Seed of the header checksums in a segment, made of its number and the running CRC at its start. It makes frames of
/// other segments, and old frames in a recycled file, invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ChecksumSeed(pub(crate) u32);

impl ChecksumSeed {
    pub(crate) fn new(sequence: u64, chain: u32) -> Self {
        Self(crc32c::crc32c_append(chain, &sequence.to_le_bytes()))
    }

    /// Returns the checksum of a frame at `offset`. `header` is the length field and the record without data, check and
    /// padding.
    fn check(self, offset: u64, header: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c_append(self.0, &offset.to_le_bytes()), header)
    }
}

/// Encodes frames into a buffer that will be written to one position of a segment.
pub(crate) struct Encoder {
    pub(crate) buf: Vec<u8>,
    /// Running CRC over the data of all records.
    pub(crate) running_crc: u32,
    pub(crate) seed: ChecksumSeed,
    /// Offset of the buffer in the segment.
    pub(crate) start: u64,
    /// Offset up to which the segment is known to be durable.
    pub(crate) synced: u64,
}

impl Encoder {
    /// Returns the offset of the next frame.
    pub(crate) fn offset(&self) -> u64 {
        self.start + self.buf.len() as u64
    }

    /// Adds a record. Its data is `head` followed by `body`, so the caller need not join them.
    pub(crate) fn push(&mut self, kind: RecordType, head: &[u8], body: &[u8]) {
        let offset = self.offset();
        let at = self.buf.len();
        self.running_crc = crc32c::crc32c_append(crc32c::crc32c_append(self.running_crc, head), body);

        self.buf.extend_from_slice(&[0; ALIGN]);
        self.buf.extend_from_slice(&[TYPE, kind as u8, CRC]);
        put_varint(&mut self.buf, self.running_crc.into());
        let bytes = head.len() + body.len();
        let with_data = kind != RecordType::Crc;
        if with_data {
            self.buf.push(DATA);
            put_varint(&mut self.buf, bytes as u64);
        }
        let data_at = self.buf.len();
        self.buf.push(UNSYNCED);
        put_varint(&mut self.buf, offset - self.synced);
        let header_end = self.buf.len();

        // Compute the checksum while the covered bytes are contiguous, then insert the data between them.
        let record = header_end - at - ALIGN + bytes + 1 + 4;
        let (length, padding) = length_field(record);
        self.buf[at..at + ALIGN].copy_from_slice(&length);
        let check = self.seed.check(offset, &self.buf[at..header_end]);

        let mut trailer = [0; 24];
        let trailer_bytes = header_end - data_at;
        trailer[..trailer_bytes].copy_from_slice(&self.buf[data_at..header_end]);
        trailer[trailer_bytes] = CHECK;
        trailer[trailer_bytes + 1..trailer_bytes + 5].copy_from_slice(&check.to_le_bytes());
        self.buf.truncate(data_at);
        self.buf.extend_from_slice(head);
        self.buf.extend_from_slice(body);
        // The bytes after the five of the check field are still zero: the padding.
        self.buf
            .extend_from_slice(&trailer[..trailer_bytes + 5 + padding]);
    }
}

/// Returns the length field of a record of this many bytes, and the length of its padding.
fn length_field(record: usize) -> ([u8; ALIGN], usize) {
    let padding = record.next_multiple_of(ALIGN) - record;
    let mut length = record as u64;
    if padding > 0 {
        length |= (0x80 | padding as u64) << 56;
    }
    (length.to_le_bytes(), padding)
}

/// Adds a frame as etcd writes it, without the added fields.
pub(crate) fn push_plain(buf: &mut Vec<u8>, running_crc: &mut u32, kind: RecordType, data: &[u8]) {
    *running_crc = crc32c::crc32c_append(*running_crc, data);
    let mut header = vec![TYPE, kind as u8, CRC];
    put_varint(&mut header, (*running_crc).into());
    if kind != RecordType::Crc {
        header.push(DATA);
        put_varint(&mut header, data.len() as u64);
    }
    let (length, padding) = length_field(header.len() + data.len());
    for part in [&length[..], &header, data, &[0; ALIGN][..padding]] {
        buf.extend_from_slice(part);
    }
}

/// A parsed frame. The caller must verify its checksums.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: RecordType,
    pub(crate) crc: u32,
    pub(crate) data: &'a [u8],
    /// The added fields; `None` in a file written by etcd.
    pub(crate) checksum: Option<FrameChecksum>,
    /// Total length, with length field and padding.
    pub(crate) bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameChecksum {
    pub(crate) unsynced_bytes: u64,
    check: u32,
    /// The bytes covered by the checksum, copied because the data lies between them.
    header: HeaderBytes,
}

/// Length field, type, CRC, length of the data, and `unsynced`: at most 8 + 2 + 6 + 11 + 11 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct HeaderBytes {
    bytes: [u8; 40],
    len: usize,
}

/// The reason why there is no valid frame at an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FrameError {
    /// A zero length, or the end of the file.
    End,
    /// The frame would extend beyond the end of the file.
    Short,
    /// The bytes are not a valid record. Contains the length of the frame according to its length field.
    Malformed(usize),
}

impl<'a> Frame<'a> {
    /// Parses the frame at the start of `bytes`, which must extend to the end of the file.
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, FrameError> {
        let Some((length, rest)) = bytes.split_first_chunk::<ALIGN>() else {
            return Err(if bytes.iter().all(|byte| *byte == 0) {
                FrameError::End
            } else {
                FrameError::Short
            });
        };
        let length = u64::from_le_bytes(*length);
        if length == 0 {
            return Err(FrameError::End);
        }
        let record = length & ((1 << 56) - 1);
        let top = (length >> 56) as usize;
        let padding = if top & 0x80 == 0 { 0 } else { top & 0x7 };
        if record > rest.len() as u64 || record as usize + padding > rest.len() {
            return Err(FrameError::Short);
        }
        let (record, padded) = (record as usize, record as usize + padding);
        let total = ALIGN + padded;
        let top_is_sound = top == 0 || (top & !0x7 == 0x80 && padding != 0);
        if !top_is_sound || padded % ALIGN != 0 || rest[record..padded].iter().any(|byte| *byte != 0) {
            return Err(FrameError::Malformed(total));
        }
        Self::parse_record(&bytes[..ALIGN + record], total).ok_or(FrameError::Malformed(total))
    }

    /// Returns whether the frame belongs at `offset`, and continues `running_crc` if that is known. `seed` is `None` where
    /// etcd wrote the frames.
    pub(crate) fn is_valid(&self, seed: Option<ChecksumSeed>, offset: u64, running_crc: Option<u32>) -> bool {
        let has_valid_header = match (self.checksum, seed) {
            (Some(checksum), Some(seed)) => checksum.verify(seed, offset),
            (None, None) => true,
            _ => false,
        };
        has_valid_header && running_crc.is_none_or(|crc| crc32c::crc32c_append(crc, self.data) == self.crc)
    }

    /// Parses strictly, each field once and in order. Otherwise a flipped bit in a tag could make a field look absent.
    fn parse_record(bytes: &'a [u8], total: usize) -> Option<Self> {
        let mut at = ALIGN;
        if *bytes.get(at)? != TYPE {
            return None;
        }
        at += 1;
        let kind = RecordType::from_number(get_varint(bytes, &mut at)?)?;
        if *bytes.get(at)? != CRC {
            return None;
        }
        at += 1;
        let crc = u32::try_from(get_varint(bytes, &mut at)?).ok()?;
        let mut data: &[u8] = &[];
        let mut header_end = at;
        if bytes.get(at) == Some(&DATA) {
            at += 1;
            let length = usize::try_from(get_varint(bytes, &mut at)?).ok()?;
            header_end = at;
            data = bytes.get(at..at.checked_add(length)?)?;
            at += length;
        }
        if at == bytes.len() {
            return Some(Self {
                kind,
                crc,
                data,
                checksum: None,
                bytes: total,
            });
        }
        let trailer = at;
        if bytes[at] != UNSYNCED {
            return None;
        }
        at += 1;
        let unsynced = get_varint(bytes, &mut at)?;
        let mut header = HeaderBytes {
            bytes: [0; 40],
            len: header_end + at - trailer,
        };
        header
            .bytes
            .get_mut(..header_end)?
            .copy_from_slice(&bytes[..header_end]);
        header
            .bytes
            .get_mut(header_end..header.len)?
            .copy_from_slice(&bytes[trailer..at]);
        if *bytes.get(at)? != CHECK {
            return None;
        }
        let check = u32::from_le_bytes(bytes.get(at + 1..)?.try_into().ok()?);
        Some(Self {
            kind,
            crc,
            data,
            checksum: Some(FrameChecksum {
                unsynced_bytes: unsynced,
                check,
                header,
            }),
            bytes: total,
        })
    }
}

impl FrameChecksum {
    /// Returns whether the frame was written at this offset of this segment and is unchanged. Does not cover the data.
    pub(crate) fn verify(&self, seed: ChecksumSeed, offset: u64) -> bool {
        seed.check(offset, &self.header.bytes[..self.header.len]) == self.check
            && self.unsynced_bytes <= offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(records: &[(RecordType, &[u8])]) -> (Vec<u8>, ChecksumSeed) {
        let seed = ChecksumSeed::new(7, 0);
        let mut encoder = Encoder {
            buf: Vec::new(),
            running_crc: 0,
            seed,
            start: 0,
            synced: 0,
        };
        for (kind, data) in records {
            encoder.push(*kind, &data[..data.len() / 2], &data[data.len() / 2..]);
        }
        (encoder.buf, seed)
    }

    #[test]
    fn frames_round_trip() {
        for bytes in [0, 1, 2, 7, 8, 100, 127, 128, 20_000] {
            let data = vec![b'x'; bytes];
            let (buf, seed) = encode(&[(RecordType::Crc, b""), (RecordType::Entry, &data)]);
            let first = Frame::parse(&buf).expect("crc");
            assert_eq!(
                (first.kind, first.crc, first.data),
                (RecordType::Crc, 0, &b""[..])
            );
            let frame = Frame::parse(&buf[first.bytes..]).expect("entry");
            assert_eq!((frame.kind, frame.data), (RecordType::Entry, &data[..]));
            assert_eq!(frame.crc, crc32c::crc32c(&data));
            assert_eq!(first.bytes + frame.bytes, buf.len());
            assert_eq!(frame.bytes % ALIGN, 0);
            let checksum = frame.checksum.expect("checksum");
            assert_eq!(checksum.unsynced_bytes, first.bytes as u64);
            assert!(checksum.verify(seed, first.bytes as u64));
            for elsewhere in [0, first.bytes as u64 + 8] {
                assert!(!checksum.verify(seed, elsewhere), "elsewhere in the segment");
            }
            assert!(
                !checksum.verify(ChecksumSeed::new(8, 0), first.bytes as u64),
                "another segment"
            );
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let (buf, seed) = encode(&[(RecordType::Entry, b"some data of a record")]);
        for bit in 0..buf.len() * 8 {
            let mut corrupted = buf.clone();
            corrupted[bit / 8] ^= 1 << (bit % 8);
            if let Ok(frame) = Frame::parse(&corrupted) {
                let sound = frame.checksum.is_some_and(|checksum| checksum.verify(seed, 0));
                assert!(!sound || crc32c::crc32c(frame.data) != frame.crc, "bit {bit}");
            }
        }
    }

    #[test]
    fn frame_without_checksum_is_accepted_as_etcds() {
        // 8 bytes of length with 5 of padding, type 2, CRC of "abc", data "abc".
        let crc = crc32c::crc32c(b"abc");
        let mut record = vec![TYPE, 2, CRC];
        put_varint(&mut record, crc.into());
        record.extend_from_slice(&[DATA, 3, b'a', b'b', b'c']);
        let padding = record.len().next_multiple_of(8) - record.len();
        let length = record.len() as u64 | (0x80 | padding as u64) << 56;
        let mut bytes = length.to_le_bytes().to_vec();
        bytes.extend_from_slice(&record);
        bytes.extend_from_slice(&vec![0; padding]);
        let frame = Frame::parse(&bytes).expect("frame");
        assert_eq!(
            (frame.kind, frame.crc, frame.data, frame.checksum),
            (RecordType::Entry, crc, &b"abc"[..], None)
        );
    }

    #[test]
    fn no_input_panics() {
        let (buf, _) = encode(&[(RecordType::Entry, b"some data of a record")]);
        for cut in 0..buf.len() {
            assert!(Frame::parse(&buf[..cut]).is_err());
        }
        for length in [u64::MAX, 1 << 55, 1, 0x80 << 56, 0x87 << 56 | 9] {
            let mut bytes = length.to_le_bytes().to_vec();
            bytes.extend_from_slice(&[0xff; 64]);
            assert!(Frame::parse(&bytes).is_err(), "{length:x}");
        }
    }
}

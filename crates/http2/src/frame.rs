//! Frame headers, and the numbers of RFC 9113.

/// First bytes of every HTTP/2 client.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Length of a frame header.
pub(crate) const HEADER_LEN: usize = 9;
/// Maximum payload in both directions: HTTP/2's default, which every client accepts.
pub(crate) const PAYLOAD_MAX: usize = 16_384;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

/// Flags of a frame. Their meaning depends on its type.
pub(crate) mod flag {
    pub(crate) const ACK: u8 = 0x01;
    pub(crate) const END_STREAM: u8 = 0x01;
    pub(crate) const END_HEADERS: u8 = 0x04;
    pub(crate) const PADDED: u8 = 0x08;
    pub(crate) const PRIORITY: u8 = 0x20;
}

/// Numbers of the settings.
pub(crate) mod setting {
    pub(crate) const HEADER_TABLE_SIZE: u16 = 1;
    pub(crate) const ENABLE_PUSH: u16 = 2;
    pub(crate) const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub(crate) const INITIAL_WINDOW_SIZE: u16 = 4;
    pub(crate) const MAX_FRAME_SIZE: u16 = 5;
    pub(crate) const MAX_HEADER_LIST_SIZE: u16 = 6;
}

/// The first nine bytes of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameHeader {
    /// Length of the payload.
    pub len: usize,
    pub kind: u8,
    pub flags: u8,
    pub stream: u32,
}

impl FrameHeader {
    /// Returns `None` if fewer than nine bytes have arrived.
    pub(crate) fn parse(bytes: &[u8]) -> Option<FrameHeader> {
        let [len @ .., kind, flags, a, b, c, d] = bytes.first_chunk::<HEADER_LEN>()?;
        Some(FrameHeader {
            len: u32::from_be_bytes([0, len[0], len[1], len[2]]) as usize,
            kind: *kind,
            flags: *flags,
            stream: u32::from_be_bytes([*a, *b, *c, *d]) & 0x7fff_ffff,
        })
    }

    pub(crate) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

/// Returns the bytes of a frame header.
pub(crate) fn header(kind: u8, flags: u8, stream: u32, len: usize) -> [u8; HEADER_LEN] {
    debug_assert!(len <= PAYLOAD_MAX);
    let [_, l0, l1, l2] = (len as u32).to_be_bytes();
    let [s0, s1, s2, s3] = stream.to_be_bytes();
    [l0, l1, l2, kind, flags, s0, s1, s2, s3]
}

/// Reads a number of four bytes.
pub(crate) fn number(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk::<4>().map(|bytes| u32::from_be_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_parsed_as_written() {
        let bytes = header(HEADERS, flag::END_STREAM | flag::END_HEADERS, 7, 0x1234);
        let parsed = FrameHeader::parse(&bytes).unwrap();
        assert_eq!((parsed.kind, parsed.flags), (1, 5));
        assert_eq!((parsed.stream, parsed.len), (7, 0x1234));
        assert_eq!(FrameHeader::parse(&bytes[..8]), None);
    }

    /// RFC 9113, section 4.1: the first bit of the stream is reserved and ignored.
    #[test]
    fn the_reserved_bit_is_ignored() {
        let bytes = [0, 0, 0, 0, 0, 0x80, 0, 0, 3];
        assert_eq!(FrameHeader::parse(&bytes).unwrap().stream, 3);
    }
}

//! Encodes the headers of responses.
//!
//! Only two fields are ever added to the client's table, because nearly all responses consist of them. Everything else is
//! sent as plain literals, so that the position of the two never changes.

use super::{TABLE_SIZE, integer};

/// Fields that are added to the client's table, in this order.
const CACHED: [(&[u8], &[u8]); 2] = [(b"content-type", b"application/grpc"), (b"grpc-status", b"0")];
/// Size of both entries: their text, and 32 bytes each.
const CACHED_SIZE: usize = 12 + 16 + 11 + 1 + 2 * 32;
/// First index of the dynamic table, which is that of the newest entry.
const NEWEST: u8 = 62;

/// State of the client's decoder.
pub(crate) struct Encoder {
    /// Number of fields of [`CACHED`] in the client's table.
    cached: usize,
    /// Size of the client's table.
    size: usize,
    /// Smallest size since the last block, if it has changed.
    smallest: Option<usize>,
}

impl Default for Encoder {
    fn default() -> Encoder {
        Encoder {
            cached: 0,
            size: TABLE_SIZE,
            smallest: None,
        }
    }
}

impl Encoder {
    /// Blocks for a successful gRPC response, if [`is_warm`](Self::is_warm): `:status: 200` and `content-type`.
    pub(crate) const GRPC_HEADERS: [u8; 2] = [0x88, 0x80 | (NEWEST + 1)];
    /// The same for its trailers: `grpc-status: 0`.
    pub(crate) const GRPC_TRAILERS: [u8; 1] = [0x80 | NEWEST];

    /// Returns whether the client's table contains both cached fields.
    pub(crate) fn is_warm(&self) -> bool {
        self.cached == CACHED.len() && self.smallest.is_none()
    }

    /// Adopts the client's SETTINGS_HEADER_TABLE_SIZE.
    pub(crate) fn resize(&mut self, size: usize) {
        let size = size.min(TABLE_SIZE);
        if size != self.size {
            self.size = size;
            self.smallest = Some(self.smallest.map_or(size, |smallest| smallest.min(size)));
        }
    }

    /// Begins a header block. Blocks must be sent in the order in which they were encoded.
    pub(crate) fn begin(&mut self, block: &mut Vec<u8>) {
        if let Some(smallest) = self.smallest.take() {
            integer::put(block, 0x20, 5, smallest);
            if smallest != self.size {
                integer::put(block, 0x20, 5, self.size);
            }
            if smallest < CACHED_SIZE {
                self.cached = 0;
            }
        }
    }

    /// Appends `:status`.
    pub(crate) fn status(&mut self, block: &mut Vec<u8>, status: u16) {
        const FIRST: u8 = 8;
        let known = [200, 204, 206, 304, 400, 404, 500]
            .iter()
            .position(|known| *known == status);
        match known {
            Some(position) => block.push(0x80 | (FIRST + position as u8)),
            None => {
                block.push(FIRST);
                put_string(block, status.to_string().as_bytes());
            }
        }
    }

    /// Appends a field. The name is in lower case.
    pub(crate) fn field(&mut self, block: &mut Vec<u8>, name: &[u8], value: &[u8]) {
        let cached = CACHED.iter().position(|cached| *cached == (name, value));
        match cached {
            Some(position) if position < self.cached => {
                return block.push(0x80 | (NEWEST + (self.cached - 1 - position) as u8));
            }
            Some(position) if position == self.cached && self.size >= CACHED_SIZE => {
                self.cached += 1;
                block.push(0x40);
            }
            _ => block.push(0),
        }
        put_string(block, name);
        put_string(block, value);
    }
}

/// Appends a string without Huffman code.
pub fn put_string(block: &mut Vec<u8>, text: &[u8]) {
    integer::put(block, 0, 7, text.len());
    block.extend_from_slice(text);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::head::Head;
    use crate::hpack::Decoder;

    /// A client that decodes what the encoder sends.
    #[derive(Default)]
    struct Client {
        encoder: Encoder,
        decoder: Decoder,
    }

    impl Client {
        /// Sends one block and returns its length.
        fn send(&mut self, fields: &[(&str, &str)]) -> usize {
            let mut block = Vec::new();
            self.encoder.begin(&mut block);
            for (name, value) in fields {
                self.encoder.field(&mut block, name.as_bytes(), value.as_bytes());
            }
            let mut head = Head::new(1 << 20);
            self.decoder
                .decode(&block, |known, name, value| head.push(known, name, value))
                .unwrap();
            let expected = fields
                .iter()
                .map(|(name, value)| (name.as_bytes(), value.as_bytes()));
            assert!(head.fields().eq(expected), "{fields:?}");
            block.len()
        }
    }

    const HEADERS: [(&str, &str); 1] = [("content-type", "application/grpc")];
    const TRAILERS: [(&str, &str); 1] = [("grpc-status", "0")];

    #[test]
    fn repeated_fields_take_one_byte() {
        let mut client = Client::default();
        client.send(&[("grpc-status", "5"), ("grpc-message", "none")]);
        client.send(&HEADERS);
        assert!(!client.encoder.is_warm());
        client.send(&TRAILERS);
        assert!(client.encoder.is_warm());
        assert_eq!((client.send(&HEADERS), client.send(&TRAILERS)), (1, 1));
        let mut block = Vec::new();
        client.encoder.status(&mut block, 200);
        client
            .encoder
            .field(&mut block, b"content-type", b"application/grpc");
        assert_eq!(block, Encoder::GRPC_HEADERS);
    }

    /// Catches: indices of entries that the client has evicted. (RFC 7541, section 4.2)
    #[test]
    fn a_smaller_table_of_the_client_is_respected() {
        let mut client = Client::default();
        client.send(&HEADERS);
        client.send(&TRAILERS);
        for (sizes, is_warm) in [
            (&[0, 4096][..], true),
            (&[103], false),
            (&[104], true),
            (&[0], false),
        ] {
            sizes.iter().for_each(|size| client.encoder.resize(*size));
            assert!(!client.encoder.is_warm());
            client.send(&HEADERS);
            client.send(&TRAILERS);
            assert_eq!(client.encoder.is_warm(), is_warm, "{sizes:?}");
            client.send(&HEADERS);
        }
    }

    #[test]
    fn statuses_are_encoded() {
        for status in [200, 204, 404, 431, 500, 503] {
            let mut block = Vec::new();
            Encoder::default().status(&mut block, status);
            let mut head = Head::new(1 << 20);
            Decoder::default()
                .decode(&block, |known, name, value| head.push(known, name, value))
                .unwrap();
            let (_, name, value) = head.all().next().unwrap();
            assert_eq!((name, value), (&b":status"[..], status.to_string().as_bytes()));
        }
    }
}

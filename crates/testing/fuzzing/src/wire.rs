//! Encoding of inputs: targets read it, and seeds write it.

use bytes::Bytes;
pub(crate) use support::varint::put as put_varint;

/// Reader of an input.
pub(crate) struct Input<'a>(pub(crate) &'a [u8]);

impl<'a> Input<'a> {
    /// Reads a byte.
    pub(crate) fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*byte)
    }

    /// Reads a byte as a signed number.
    pub(crate) fn offset(&mut self) -> Option<i64> {
        self.byte().map(|byte| i64::from(byte as i8))
    }

    /// Reads bytes with a two-byte length prefix. Returns fewer if the input ends early.
    pub(crate) fn piece(&mut self) -> Option<&'a [u8]> {
        let low = self.byte()?;
        let length = usize::from(u16::from_le_bytes([low, self.byte().unwrap_or(0)]));
        let (piece, rest) = self.0.split_at(length.min(self.0.len()));
        self.0 = rest;
        Some(piece)
    }

    /// Reads bytes like [`Input::piece`], and copies them.
    pub(crate) fn bytes(&mut self) -> Option<Bytes> {
        self.piece().map(Bytes::copy_from_slice)
    }
}

/// Appends a protobuf field that contains a number, unless it is 0.
pub(crate) fn put_number(out: &mut Vec<u8>, field: u8, number: u64) {
    if number != 0 {
        out.push(field << 3);
        put_varint(out, number);
    }
}

/// Appends a protobuf field that contains bytes.
pub(crate) fn put_bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    out.push(field << 3 | 2);
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Returns `bytes` after the byte `kind`.
pub(crate) fn with(kind: u8, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = vec![kind];
    out.extend_from_slice(bytes.as_ref());
    out
}

/// Appends length-prefixed bytes, as [`Input::piece`] reads them.
pub(crate) fn put_piece(out: &mut Vec<u8>, piece: &[u8]) {
    out.extend((piece.len() as u16).to_le_bytes());
    out.extend_from_slice(piece);
}

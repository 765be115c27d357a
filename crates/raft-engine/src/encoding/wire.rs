//! Protobuf wire format, as far as raft's messages need it.
//!
//! Bytes from peers and from the log are decoded here, not with the protobuf 2 library that the `raft` crate links: its
//! decoder recurses without bound on nested groups of unknown fields (RUSTSEC-2024-0437), and copies payloads.

use bytes::{Buf, Bytes};
use support::varint::put as put_varint;

/// The reason why bytes cannot be decoded.
pub type Malformed = &'static str;

/// The value of an encoded field.
pub enum Value {
    /// A number or flag.
    Varint(u64),
    /// Bytes, a text or a message.
    Bytes(Bytes),
    /// A fixed-width field. The supported messages have none.
    Other,
}

impl Value {
    /// Returns the number, or an error if the field has another type.
    pub fn number(self) -> Result<u64, Malformed> {
        match self {
            Self::Varint(number) => Ok(number),
            _ => Err("number field of another wire type"),
        }
    }

    /// Returns the flag, or an error if the field has another type.
    pub fn flag(self) -> Result<bool, Malformed> {
        Ok(self.number()? != 0)
    }

    /// Returns the bytes, or an error if the field has another type.
    pub fn bytes(self) -> Result<Bytes, Malformed> {
        match self {
            Self::Bytes(bytes) => Ok(bytes),
            _ => Err("bytes field of another wire type"),
        }
    }
}

/// Reads the fields of one message. Payloads are slices of the input, not copies.
pub struct Fields {
    rest: Bytes,
}

impl Fields {
    /// Starts at the first field.
    pub fn new(message: Bytes) -> Self {
        Self { rest: message }
    }

    /// Returns the next field's number and value.
    pub fn next_field(&mut self) -> Result<Option<(u32, Value)>, Malformed> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        let field = u32::try_from(tag >> 3).map_err(|_| "field number out of range")?;
        if field == 0 {
            return Err("field number 0");
        }
        let value = match tag & 7 {
            0 => Value::Varint(self.varint()?),
            1 => self.skip(8)?,
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| "length out of range")?;
                if length > self.rest.len() {
                    return Err("length beyond the end");
                }
                Value::Bytes(self.rest.split_to(length))
            }
            5 => self.skip(4)?,
            _ => return Err("group or unknown wire type"),
        };
        Ok(Some((field, value)))
    }

    fn skip(&mut self, count: usize) -> Result<Value, Malformed> {
        if count > self.rest.len() {
            return Err("fixed field beyond the end");
        }
        self.rest.advance(count);
        Ok(Value::Other)
    }

    fn varint(&mut self) -> Result<u64, Malformed> {
        let mut len = 0;
        let value = support::varint::get(&self.rest, &mut len).ok_or("invalid varint")?;
        self.rest.advance(len);
        Ok(value)
    }
}

/// Appends a number field, even if it is 0.
pub fn put_number(out: &mut Vec<u8>, field: u32, value: u64) {
    put_varint(out, u64::from(field << 3));
    put_varint(out, value);
}

/// Appends a bytes field.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, value: &[u8]) {
    put_varint(out, u64::from(field << 3 | 2));
    put_varint(out, value.len() as u64);
    out.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip() {
        let mut out = Vec::new();
        put_number(&mut out, 1, u64::MAX);
        put_bytes(&mut out, 15, b"abc");
        put_number(&mut out, 16, 0);
        let mut fields = Fields::new(out.into());
        let (field, value) = fields.next_field().unwrap().unwrap();
        assert_eq!((field, value.number()), (1, Ok(u64::MAX)));
        let (field, value) = fields.next_field().unwrap().unwrap();
        assert_eq!((field, value.bytes().unwrap()), (15, Bytes::from_static(b"abc")));
        let (field, value) = fields.next_field().unwrap().unwrap();
        assert_eq!((field, value.flag()), (16, Ok(false)));
        assert!(fields.next_field().unwrap().is_none());
    }

    #[test]
    fn groups_and_truncated_fields_are_rejected() {
        for bytes in [
            &[0x0b][..],
            &[0x0c],
            &[0x0a, 5, 1],
            &[0x80],
            &[0x09, 1],
            &[0x00],
            &[0xff; 11],
        ] {
            assert!(
                Fields::new(Bytes::copy_from_slice(bytes)).next_field().is_err(),
                "{bytes:?}"
            );
        }
    }
}

//! Decoding of versions, which are `mvccpb.KeyValue` messages.

use crate::{Error, Result};
use bytes::{Bytes, BytesMut};
use model::EventKind;

/// A decoded version of a key. `encoded` is the `mvccpb.KeyValue` it came from, and all bytes share its memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Kv {
    /// The key.
    pub key: Bytes,
    /// Revision that created the key.
    pub create: i64,
    /// Revision that wrote this version.
    pub modified: i64,
    /// 1 for the version that created the key.
    pub version: i64,
    /// The value.
    pub value: Bytes,
    /// Lease that the key is attached to, 0 for none.
    pub lease: i64,
    /// Wire form.
    pub encoded: Bytes,
}

impl Kv {
    /// Decodes a KeyValue, sharing its bytes. Fails if it is invalid.
    pub fn decode(encoded: Bytes) -> Result<Kv> {
        let fields = Fields::parse(&encoded)?;
        Ok(Kv {
            key: encoded.slice_ref(fields.key),
            create: fields.create,
            modified: fields.modified,
            version: fields.version,
            value: encoded.slice_ref(fields.value),
            lease: fields.lease,
            encoded: encoded.clone(),
        })
    }
}

/// The fields of a KeyValue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fields<'a> {
    pub key: &'a [u8],
    pub create: i64,
    pub modified: i64,
    pub version: i64,
    pub value: &'a [u8],
    pub lease: i64,
}

impl<'a> Fields<'a> {
    /// Returns whether a change with these fields creates the key, as etcd's clients define it.
    pub(crate) fn is_creation(&self, kind: EventKind) -> bool {
        kind == EventKind::Put && self.create == self.modified
    }

    #[inline]
    pub(crate) fn encoded_len(&self) -> usize {
        model::key_value_len(
            self.key,
            self.create,
            self.modified,
            self.version,
            self.value,
            self.lease,
        )
    }

    #[inline]
    pub(crate) fn encode_into(&self, out: &mut BytesMut) {
        let (key, value) = (self.key, self.value);
        model::encode_key_value_into(
            out,
            key,
            self.create,
            self.modified,
            self.version,
            value,
            self.lease,
        );
    }

    /// Returns only the key, which is the first field unless it is empty.
    #[inline]
    pub(crate) fn parse_key(kv: &'a [u8]) -> Result<&'a [u8]> {
        match kv {
            [0x0a, rest @ ..] => Input(rest).bytes(),
            _ => Ok(Fields::parse(kv)?.key),
        }
    }

    pub(crate) fn parse(kv: &'a [u8]) -> Result<Fields<'a>> {
        let mut input = Input(kv);
        let mut fields = Fields::default();
        while let Some((&tag, rest)) = input.0.split_first() {
            input.0 = rest;
            match tag {
                0x0a => fields.key = input.bytes()?,
                0x10 => fields.create = input.varint()? as i64,
                0x18 => fields.modified = input.varint()? as i64,
                0x20 => fields.version = input.varint()? as i64,
                0x2a => fields.value = input.bytes()?,
                0x30 => fields.lease = input.varint()? as i64,
                _ => return Err(unknown_field(tag)),
            }
        }
        Ok(fields)
    }
}

/// Returns the fields of a version before its value, and those after it. Together they are what keys-only responses
/// contain. The second part is the lease, which etcd 3.6 returns and etcd 3.7 omits.
pub(crate) fn around_value(kv: &[u8]) -> Result<[&[u8]; 2]> {
    let mut input = Input(kv);
    loop {
        let before = &kv[..kv.len() - input.0.len()];
        let Some((&tag, rest)) = input.0.split_first() else {
            return Ok([kv, &[]]);
        };
        input.0 = rest;
        match tag {
            0x0a => drop(input.bytes()?),
            0x10 | 0x18 | 0x20 => drop(input.varint()?),
            0x2a => {
                input.bytes()?;
                return Ok([before, input.0]);
            }
            0x30 => return Ok([kv, &[]]),
            _ => return Err(unknown_field(tag)),
        }
    }
}

fn unknown_field(tag: u8) -> Error {
    Error::Corrupt(format!("unknown field {tag:#x} in a stored version"))
}

/// Returns a version without its value but with its lease.
pub(crate) fn without_value(kv: &[u8]) -> Result<Bytes> {
    let it = Fields::parse(kv)?;
    Ok(model::encode_key_value(
        it.key,
        it.create,
        it.modified,
        it.version,
        &[],
        it.lease,
    ))
}

/// Cursor over encoded bytes.
pub(crate) struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn varint(&mut self) -> Result<u64> {
        prost::encoding::decode_varint(&mut self.0)
            .map_err(|_| Error::Corrupt("invalid varint in a stored record".into()))
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8]> {
        let len = self.varint()?;
        let split = usize::try_from(len)
            .ok()
            .and_then(|len| self.0.split_at_checked(len));
        let (bytes, rest) =
            split.ok_or_else(|| Error::Corrupt("truncated field in a stored record".into()))?;
        self.0 = rest;
        Ok(bytes)
    }

    pub(crate) fn expect(&mut self, byte: u8) -> Result<()> {
        match self.0.split_first() {
            Some((found, rest)) if *found == byte => {
                self.0 = rest;
                Ok(())
            }
            _ => Err(Error::Corrupt("log record has no event".into())),
        }
    }
}

/// Returns the encoded length of the KeyValue's first field, the key.
pub(crate) fn key_field_len(kv: &[u8]) -> usize {
    let key = Fields::parse(kv).map_or(&[][..], |fields| fields.key);
    if key.is_empty() {
        return 0;
    }
    1 + prost::encoding::encoded_len_varint(key.len() as u64) + key.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_beyond_64_bits_are_corrupt() {
        let varint = |last: u8| Input(&[&[0xff; 9][..], &[last]].concat()).varint();
        assert_eq!(varint(1).unwrap(), u64::MAX);
        assert!(matches!(varint(2), Err(Error::Corrupt(_))));
    }
}

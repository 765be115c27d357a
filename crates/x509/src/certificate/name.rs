//! Distinguished names: the subject and the issuer of a certificate.

use crate::Error;
use crate::der::{self, Reader, SEQUENCE, SET};
use std::fmt;

const COMMON_NAME: &[u8] = b"\x55\x04\x03";

/// Abbreviations of RFC 4514.
const ATTRIBUTES: &[(&[u8], &str)] = &[
    (COMMON_NAME, "CN"),
    (b"\x55\x04\x06", "C"),
    (b"\x55\x04\x07", "L"),
    (b"\x55\x04\x08", "ST"),
    (b"\x55\x04\x0a", "O"),
    (b"\x55\x04\x0b", "OU"),
    (b"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19", "DC"),
];

const UTF8_STRING: u8 = 0x0c;
const NUMERIC_STRING: u8 = 0x12;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const BMP_STRING: u8 = 0x1e;

/// A distinguished name. As in Go, two names are equal only if their encodings are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Name {
    pub(crate) der: Vec<u8>,
    /// Object identifiers and values.
    attributes: Vec<(Vec<u8>, String)>,
}

impl Name {
    /// Reads a name. A value that Go cannot decode adds to `flaws`.
    pub(crate) fn read(reader: &mut Reader<'_>, flaws: &mut Vec<Error>) -> Option<Name> {
        let der = reader.whole(SEQUENCE)?;
        let mut attribute = |set: &mut Reader<'_>| {
            let mut fields = set.enter(SEQUENCE)?;
            let oid = fields.oid()?;
            let (tag, value) = fields.any()?;
            let text = text(tag, value).unwrap_or_else(|| {
                flaws.push(Error::malformed("attribute of a name"));
                // CAs write `_` and `@` in these types. Other values must not become the name of a user.
                let is_text = matches!(tag, NUMERIC_STRING | PRINTABLE_STRING | IA5_STRING);
                text(UTF8_STRING, value).filter(|_| is_text).unwrap_or_default()
            });
            Some((oid.to_vec(), text))
        };
        let sets = Reader(der)
            .enter(SEQUENCE)?
            .all(|sets| sets.enter(SET)?.all(&mut attribute))?;
        Some(Name {
            der: der.to_vec(),
            attributes: sets.concat(),
        })
    }

    /// Returns the last common name.
    pub(crate) fn common_name(&self) -> Option<&str> {
        let found = self.attributes.iter().rfind(|(oid, _)| oid == COMMON_NAME);
        found.map(|(_, value)| value.as_str())
    }
}

impl fmt::Display for Name {
    /// Writes the most specific attribute first, as in RFC 4514.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let attributes = self.attributes.iter().rev().map(|(oid, value)| {
            match ATTRIBUTES.iter().find(|(known, _)| known == oid) {
                Some((_, name)) => format!("{name}={value}"),
                None => format!("{}={value}", der::dotted(oid)),
            }
        });
        f.write_str(&attributes.collect::<Vec<_>>().join(","))
    }
}

fn text(tag: u8, bytes: &[u8]) -> Option<String> {
    let latin1_of = |is_allowed: fn(&u8) -> bool| {
        let text = bytes.iter().copied().map(char::from);
        bytes.iter().all(is_allowed).then(|| text.collect())
    };
    match tag {
        UTF8_STRING => String::from_utf8(bytes.to_vec()).ok(),
        NUMERIC_STRING => latin1_of(|byte| byte.is_ascii_digit() || *byte == b' '),
        // X.680 does not allow `*` and `&`, but CAs write them.
        PRINTABLE_STRING => {
            latin1_of(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte))
        }
        TELETEX_STRING => latin1_of(|_| true),
        IA5_STRING => latin1_of(u8::is_ascii),
        BMP_STRING => {
            let character = |unit: &[u8]| match u16::from_be_bytes(unit.try_into().ok()?) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            let without_terminator = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes);
            without_terminator.chunks(2).map(character).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the common name of a certificate is another user than in etcd, or none.
    #[test]
    fn every_string_type_is_decoded() {
        assert_eq!(text(TELETEX_STRING, b"J\xfcrgen").unwrap(), "Jürgen");
        assert_eq!(text(BMP_STRING, b"\0J\0\xfc\0\0").unwrap(), "Jü");
        assert_eq!(text(PRINTABLE_STRING, b"*.a&b").unwrap(), "*.a&b");
        assert_eq!(text(PRINTABLE_STRING, b"a_b"), None);
        assert_eq!(text(BMP_STRING, b"\xd8\0"), None);
        assert_eq!(text(UTF8_STRING, b"\xfc"), None);
    }
}

//! The elliptic curves of ECDSA.

use crate::Error;
use crate::der::{self, INTEGER, Reader, SEQUENCE};

/// A curve that Go supports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Curve {
    /// P-224. TLS has no signature scheme for it, so only CAs can use it everywhere.
    P224,
    /// P-256.
    P256,
    /// P-384.
    P384,
    /// P-521.
    P521,
}

impl Curve {
    /// Returns the curve that the parameters of a key name.
    pub(crate) fn named(parameters: &[u8]) -> Result<Curve, Error> {
        match Reader(parameters).oid() {
            Some(b"\x2b\x81\x04\x00\x21") => Ok(Curve::P224),
            Some(b"\x2a\x86\x48\xce\x3d\x03\x01\x07") => Ok(Curve::P256),
            Some(b"\x2b\x81\x04\x00\x22") => Ok(Curve::P384),
            Some(b"\x2b\x81\x04\x00\x23") => Ok(Curve::P521),
            Some(other) => Err(Error::new(format!(
                "unsupported elliptic curve {}",
                der::dotted(other)
            ))),
            None => Err(Error::new(
                "invalid ECDSA parameters: the key does not name its curve",
            )),
        }
    }

    /// Returns the size of a coordinate.
    pub(crate) fn bytes(self) -> usize {
        match self {
            Curve::P224 => 28,
            Curve::P256 => 32,
            Curve::P384 => 48,
            Curve::P521 => 66,
        }
    }

    /// Returns a number with as many bytes as a coordinate, or `None` if it is too large.
    pub(crate) fn pad(self, number: &[u8]) -> Option<Vec<u8>> {
        let number = der::without_leading_zeros(number);
        Some([&vec![0; self.bytes().checked_sub(number.len())?], number].concat())
    }

    /// Converts a signature of fixed size to DER.
    pub(crate) fn signature_to_der(self, fixed: &[u8]) -> Option<Vec<u8>> {
        let encode = |tag: u8, content: &[u8]| {
            let length = u8::try_from(content.len()).ok()?;
            let long_form: &[u8] = if length < 0x80 { &[] } else { &[0x81] };
            Some([&[tag], long_form, &[length], content].concat())
        };
        let integer = |number: &[u8]| {
            let number = der::without_leading_zeros(number);
            let sign: &[u8] = if *number.first()? < 0x80 { &[] } else { &[0] };
            encode(INTEGER, &[sign, number].concat())
        };
        let (r, s) = fixed
            .split_at_checked(self.bytes())
            .filter(|(r, s)| r.len() == s.len())?;
        encode(SEQUENCE, &[integer(r)?, integer(s)?].concat())
    }
}

#[cfg(all(test, feature = "all-keys"))]
mod tests {
    use super::*;

    #[test]
    fn signatures_are_encoded_as_by_rustcrypto() {
        for (zeros, byte) in [
            (0, 0x7f),
            (0, 0x80),
            (1, 0x7f),
            (1, 0xfe),
            (20, 0x80),
            (31, 1),
            (32, 0),
        ] {
            let number = [vec![0; zeros], vec![byte; 32 - zeros]].concat();
            let fixed = [&number[..], &[0x81; 32]].concat();
            let expected = p256::ecdsa::Signature::from_slice(&fixed).ok();
            let expected = expected.map(|signature| signature.to_der().as_bytes().to_vec());
            assert_eq!(Curve::P256.signature_to_der(&fixed), expected);
        }
        let long = p521::ecdsa::Signature::from_slice(&[1; 132]).unwrap();
        assert_eq!(
            Curve::P521.signature_to_der(&[1; 132]).unwrap(),
            long.to_der().as_bytes()
        );
        assert_eq!(Curve::P256.signature_to_der(&[1; 65]), None);
    }
}

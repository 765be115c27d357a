//! The elliptic curves of ECDSA, and the RustCrypto library of each.

use crate::Error;
use crate::der::{self, Reader};
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::elliptic_curve::sec1::ToEncodedPoint;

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

/// Evaluates an expression in which `$library` is the crate for a curve.
macro_rules! with_library {
    ($curve:expr, $library:ident => $body:expr) => {
        match $curve {
            Curve::P224 => {
                use p224 as $library;
                $body
            }
            Curve::P256 => {
                use p256 as $library;
                $body
            }
            Curve::P384 => {
                use p384 as $library;
                $body
            }
            Curve::P521 => {
                use p521 as $library;
                $body
            }
        }
    };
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

    /// Returns a number with as many bytes as a coordinate, or `None` if it is too large.
    pub(crate) fn pad(self, number: &[u8]) -> Option<Vec<u8>> {
        let size = with_library!(self, library => library::FieldBytes::default().len());
        let number = der::without_leading_zeros(number);
        Some([&vec![0; size.checked_sub(number.len())?], number].concat())
    }

    /// Returns whether a point is uncompressed and on the curve.
    pub(crate) fn contains(self, point: &[u8]) -> bool {
        point.starts_with(&[4])
            && with_library!(self, library => library::PublicKey::from_sec1_bytes(point).is_ok())
    }

    /// Returns the uncompressed public point for a padded secret.
    pub(crate) fn public_point(self, secret: &[u8]) -> Option<Vec<u8>> {
        with_library!(self, library => {
            let public = library::SecretKey::from_slice(secret).ok()?.public_key();
            Some(public.to_encoded_point(false).as_bytes().to_vec())
        })
    }

    /// Converts a signature of fixed size to DER.
    pub(crate) fn signature_to_der(self, fixed: &[u8]) -> Option<Vec<u8>> {
        with_library!(self, library => {
            Some(library::ecdsa::Signature::from_slice(fixed).ok()?.to_der().as_bytes().to_vec())
        })
    }

    /// Verifies a signature in DER.
    pub(crate) fn verify(self, point: &[u8], hash: &[u8], signature: &[u8]) -> Option<()> {
        // The libraries shorten long hashes, but reject those below half the size of a coordinate.
        let padded = self.pad(hash).filter(|padded| padded.len() > hash.len());
        let hash = padded.as_deref().unwrap_or(hash);
        with_library!(self, library => {
            let signature = library::ecdsa::Signature::from_der(signature).ok()?;
            let key = library::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            key.verify_prehash(hash, &signature).ok()
        })
    }
}

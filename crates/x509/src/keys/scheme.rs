//! Signature algorithms.

use super::library::digest;
use crate::Error;
use crate::der::{self, Algorithm, INTEGER, NULL, Reader, SEQUENCE, constructed};

/// A hash function.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
}

/// A signature algorithm with its hash function.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scheme {
    /// RSA with the padding of PKCS #1 version 1.5.
    RsaPkcs1(Hash),
    /// RSA-PSS with a salt as long as the hash.
    RsaPss(Hash),
    /// ECDSA on any curve. The signature is DER, as in X.509 and TLS.
    Ecdsa(Hash),
    /// ECDSA on any curve. The signature is two numbers of fixed size, as in JWTs.
    EcdsaFixed(Hash),
    /// Ed25519.
    Ed25519,
}

const PKCS1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01";
const ECDSA: &[u8] = b"\x2a\x86\x48\xce\x3d\x04";
const HASHES: &[u8] = b"\x60\x86\x48\x01\x65\x03\x04\x02";
const MGF1: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08";
pub(crate) const ED25519: &[u8] = b"\x2b\x65\x70";

impl Hash {
    fn algorithm(self) -> &'static digest::Algorithm {
        match self {
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha384 => &digest::SHA384,
            Hash::Sha512 => &digest::SHA512,
        }
    }

    pub(crate) fn of(self, message: &[u8]) -> digest::Digest {
        digest::digest(self.algorithm(), message)
    }

    pub(crate) fn bytes(self) -> usize {
        self.algorithm().output_len()
    }

    fn named(algorithm: Algorithm<'_>) -> Option<Hash> {
        match (algorithm.oid.strip_prefix(HASHES)?, algorithm.parameters) {
            ([1], [] | NULL) => Some(Hash::Sha256),
            ([2], [] | NULL) => Some(Hash::Sha384),
            ([3], [] | NULL) => Some(Hash::Sha512),
            _ => None,
        }
    }
}

impl Scheme {
    /// Returns the scheme of a certificate's signature, or the reason why such a signature is not trusted.
    pub(crate) fn named(algorithm: Algorithm<'_>) -> Result<Scheme, Error> {
        let insecure = |name| {
            Err(Error::new(format!(
                "cannot verify signature: insecure algorithm {name}"
            )))
        };
        match (algorithm.oid.strip_prefix(PKCS1), algorithm.oid.strip_prefix(ECDSA)) {
            (Some([4]), _) => insecure("MD5-RSA"),
            (Some([5]), _) => insecure("SHA1-RSA"),
            (Some([10]), _) => pss_hash(algorithm.parameters).map(Scheme::RsaPss).ok_or_else(|| {
                Error::new(
                    "cannot verify signature: RSA-PSS needs SHA-256, SHA-384 or SHA-512, and a salt as long as the hash",
                )
            }),
            (Some([11]), _) => Ok(Scheme::RsaPkcs1(Hash::Sha256)),
            (Some([12]), _) => Ok(Scheme::RsaPkcs1(Hash::Sha384)),
            (Some([13]), _) => Ok(Scheme::RsaPkcs1(Hash::Sha512)),
            (_, Some([1])) => insecure("ECDSA-SHA1"),
            (_, Some([3, 2])) => Ok(Scheme::Ecdsa(Hash::Sha256)),
            (_, Some([3, 3])) => Ok(Scheme::Ecdsa(Hash::Sha384)),
            (_, Some([3, 4])) => Ok(Scheme::Ecdsa(Hash::Sha512)),
            _ if algorithm.oid == ED25519 && algorithm.parameters.is_empty() => Ok(Scheme::Ed25519),
            _ => Err(Error::new(format!(
                "cannot verify signature: algorithm {} is not supported",
                der::dotted(algorithm.oid)
            ))),
        }
    }
}

/// Returns the hash function of RSASSA-PSS-params (RFC 4055), if mask and salt match it.
fn pss_hash(parameters: &[u8]) -> Option<Hash> {
    let mut fields = Reader(parameters).enter(SEQUENCE)?;
    let hash = Hash::named(fields.enter(constructed(0))?.algorithm()?)?;
    let mask = fields.enter(constructed(1))?.algorithm()?;
    let mask_hash = Hash::named(Reader(mask.parameters).algorithm()?)?;
    let salt = fields.enter(constructed(2))?.small_integer(INTEGER)?;
    let trailer = fields.optional(constructed(3), |field, tag| {
        field.enter(tag)?.small_integer(INTEGER)
    })?;
    let is_standard = mask.oid == MGF1 && mask_hash == hash && matches!(trailer, None | Some(1));
    (is_standard && salt == hash.bytes() as i64).then_some(hash)
}

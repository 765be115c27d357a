//! Public keys, and the verification of signatures.

use super::library::signature::{self as algorithms, RsaPublicKeyComponents, UnparsedPublicKey};
use super::rare;
use super::scheme::ED25519;
use crate::der::{self, INTEGER, NULL, Reader, SEQUENCE};
use crate::{Curve, Error, Hash, Scheme};

pub(crate) const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
pub(crate) const EC: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";

/// Go neither signs nor verifies with shorter keys.
pub(super) const RSA_BITS_MIN: usize = 1024;

/// The algorithm and size of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyType {
    /// RSA with a modulus of so many bits.
    Rsa(usize),
    /// ECDSA.
    Ecdsa(Curve),
    /// Ed25519.
    Ed25519,
    /// An algorithm that cannot be used, such as DSA or Ed448.
    Unsupported,
}

/// A public key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicKey(pub(crate) Public);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Public {
    /// The modulus has no leading zeros.
    Rsa {
        modulus: Vec<u8>,
        exponent: i64,
    },
    /// With an uncompressed point.
    Ecdsa(Curve, Vec<u8>),
    Ed25519(Vec<u8>),
    /// With the identifier of its algorithm. A certificate with such a key is an error only if the key is needed.
    Unsupported(String),
}

impl PublicKey {
    /// Parses a SubjectPublicKeyInfo, the content of a PEM block `PUBLIC KEY`.
    pub fn from_der(der: &[u8]) -> Result<PublicKey, Error> {
        let fields = Reader(der).enter(SEQUENCE);
        let parts = fields.and_then(|mut fields| Some((fields.algorithm()?, fields.aligned_bits()?)));
        let (algorithm, bytes) = parts.ok_or_else(|| Error::malformed("public key"))?;
        match algorithm.oid {
            RSA if algorithm.parameters == NULL => PublicKey::from_pkcs1(&bytes),
            RSA => Err(Error::new("RSA key missing NULL parameters")),
            EC => match Curve::named(algorithm.parameters)? {
                curve if rare::contains(curve, &bytes) => Ok(PublicKey(Public::Ecdsa(curve, bytes))),
                _ => Err(Error::new(
                    "the public key is compressed, or not a point of its curve",
                )),
            },
            ED25519 if algorithm.parameters.is_empty() && bytes.len() == 32 => {
                Ok(PublicKey(Public::Ed25519(bytes)))
            }
            ED25519 => Err(Error::malformed("Ed25519 public key")),
            other => Ok(PublicKey(Public::Unsupported(der::dotted(other)))),
        }
    }

    /// Parses the content of a PEM block `RSA PUBLIC KEY`.
    pub fn from_pkcs1(der: &[u8]) -> Result<PublicKey, Error> {
        let key = Reader(der)
            .enter(SEQUENCE)
            .and_then(|mut fields| PublicKey::read_rsa(&mut fields));
        key.ok_or_else(|| Error::malformed("RSA public key"))
    }

    /// Reads modulus and exponent.
    pub(crate) fn read_rsa(fields: &mut Reader<'_>) -> Option<PublicKey> {
        let modulus = fields.positive()?.to_vec();
        let exponent = fields.small_integer(INTEGER).filter(|exponent| *exponent > 0)?;
        Some(PublicKey(Public::Rsa { modulus, exponent }))
    }

    /// Returns the algorithm and size.
    pub fn key_type(&self) -> KeyType {
        match &self.0 {
            Public::Rsa { modulus, .. } => {
                KeyType::Rsa(modulus.len() * 8 - modulus[0].leading_zeros() as usize)
            }
            Public::Ecdsa(curve, _) => KeyType::Ecdsa(*curve),
            Public::Ed25519(_) => KeyType::Ed25519,
            Public::Unsupported(_) => KeyType::Unsupported,
        }
    }

    /// Returns an error if no signature of this key is accepted.
    pub fn check_usable(&self) -> Result<(), Error> {
        match (&self.0, self.key_type()) {
            (_, KeyType::Rsa(bits)) if bits < RSA_BITS_MIN => Err(Error::new(format!(
                "RSA keys of {bits} bits are insecure; use one of 2048 bits or more"
            ))),
            (Public::Rsa { exponent, .. }, _) if !(3..1 << 31).contains(exponent) || exponent % 2 == 0 => {
                Err(Error::new(format!(
                    "the RSA key has the invalid public exponent {exponent}"
                )))
            }
            (Public::Unsupported(algorithm), _) => Err(unsupported_algorithm(algorithm)),
            (_, KeyType::Ecdsa(Curve::P224 | Curve::P521) | KeyType::Rsa(..2048 | 8193..)) => {
                rare::check_available("the curve or the size of this key")
            }
            _ => Ok(()),
        }
    }

    /// Returns whether this key made the signature.
    pub fn verify(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        if self.check_usable().is_err() {
            return false;
        }
        match (&self.0, scheme) {
            (Public::Rsa { modulus, exponent }, _) => {
                let exponent = exponent.to_be_bytes();
                let key = RsaPublicKeyComponents {
                    n: &modulus[..],
                    e: der::without_leading_zeros(&exponent),
                };
                match self.key_type() {
                    KeyType::Rsa(2048..=8192) => verify_usual_rsa(key, scheme, message, signature),
                    _ => rare::verify_rsa(key, scheme, message, signature).is_some(),
                }
            }
            (Public::Ecdsa(curve, point), Scheme::Ecdsa(hash)) => {
                let algorithm = match (curve, hash) {
                    (Curve::P256, Hash::Sha256) => &algorithms::ECDSA_P256_SHA256_ASN1,
                    (Curve::P256, Hash::Sha384) => &algorithms::ECDSA_P256_SHA384_ASN1,
                    (Curve::P384, Hash::Sha256) => &algorithms::ECDSA_P384_SHA256_ASN1,
                    (Curve::P384, Hash::Sha384) => &algorithms::ECDSA_P384_SHA384_ASN1,
                    _ => {
                        return rare::verify_ecdsa(*curve, point, hash.of(message).as_ref(), signature)
                            .is_some();
                    }
                };
                UnparsedPublicKey::new(algorithm, point)
                    .verify(message, signature)
                    .is_ok()
            }
            (Public::Ecdsa(curve, _), Scheme::EcdsaFixed(hash)) => curve
                .signature_to_der(signature)
                .is_some_and(|signature| self.verify(Scheme::Ecdsa(hash), message, &signature)),
            (Public::Ed25519(bytes), Scheme::Ed25519) => {
                let key = UnparsedPublicKey::new(&algorithms::ED25519, bytes);
                key.verify(message, signature).is_ok()
            }
            _ => false,
        }
    }
}

pub(crate) fn unsupported_algorithm(oid: &str) -> Error {
    Error::new(format!(
        "keys of the algorithm {oid} are not supported; use RSA, ECDSA or Ed25519"
    ))
}

/// Verifies with the main library, which is faster but limits the size of keys.
fn verify_usual_rsa(
    key: RsaPublicKeyComponents<&[u8]>,
    scheme: Scheme,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let parameters = match scheme {
        Scheme::RsaPkcs1(Hash::Sha256) => &algorithms::RSA_PKCS1_2048_8192_SHA256,
        Scheme::RsaPkcs1(Hash::Sha384) => &algorithms::RSA_PKCS1_2048_8192_SHA384,
        Scheme::RsaPkcs1(Hash::Sha512) => &algorithms::RSA_PKCS1_2048_8192_SHA512,
        Scheme::RsaPss(Hash::Sha256) => &algorithms::RSA_PSS_2048_8192_SHA256,
        Scheme::RsaPss(Hash::Sha384) => &algorithms::RSA_PSS_2048_8192_SHA384,
        Scheme::RsaPss(Hash::Sha512) => &algorithms::RSA_PSS_2048_8192_SHA512,
        _ => return false,
    };
    key.verify(parameters, message, signature).is_ok()
}

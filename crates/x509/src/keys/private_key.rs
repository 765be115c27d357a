//! Private keys, and signing.

use super::library::signature::{self as algorithms, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaKeyPair};
use super::library::{SystemRandom, ecdsa_key_pair, rsa_signature_len};
use super::public_key::{EC, Public, RSA, unsupported_algorithm};
use super::rare;
use super::scheme::ED25519;
use crate::der::{self, INTEGER, OCTET_STRING, Reader, SEQUENCE, constructed};
use crate::{Curve, Error, Hash, KeyType, PublicKey, Scheme};

/// A private key with its public key.
pub struct PrivateKey {
    signer: Signer,
    public: PublicKey,
}

enum Signer {
    /// ring is faster, but takes only 2048, 3072 or 4096 bits, two primes, and exponents from 65537. AWS-LC takes more.
    UsualRsa(Box<RsaKeyPair>),
    /// P-256 or P-384.
    Ecdsa(Box<EcdsaKeyPair>),
    Ed25519(Ed25519KeyPair),
    Rare(rare::Signer),
}

impl PrivateKey {
    /// Parses PKCS #1, PKCS #8 or SEC 1. As in Go, the content decides, not the label of its PEM block.
    pub fn from_der(der: &[u8]) -> Result<PrivateKey, Error> {
        let mut fields = Reader(der).enter(SEQUENCE).ok_or_else(malformed)?;
        fields.small_integer(INTEGER).ok_or_else(malformed)?;
        if fields.is_at(INTEGER) {
            return pkcs1(der);
        }
        if fields.is_at(OCTET_STRING) {
            return sec1(der, &[]);
        }
        let algorithm = fields.algorithm().ok_or_else(malformed)?;
        let inner = fields.take(OCTET_STRING).ok_or_else(malformed)?;
        match algorithm.oid {
            RSA => pkcs1(inner),
            EC => sec1(inner, algorithm.parameters),
            ED25519 if algorithm.parameters.is_empty() => ed25519(inner).ok_or_else(malformed),
            other => Err(unsupported_algorithm(&der::dotted(other))),
        }
    }

    /// Returns the public key.
    pub fn public_key(&self) -> &PublicKey {
        &self.public
    }

    /// Returns whether [`PrivateKey::sign`] works with this scheme.
    pub fn supports(&self, scheme: Scheme) -> bool {
        match (self.public.key_type(), scheme) {
            (KeyType::Rsa(_), Scheme::RsaPkcs1(_)) | (KeyType::Ed25519, Scheme::Ed25519) => true,
            // The padding holds the hash, the salt and two more bytes.
            (KeyType::Rsa(bits), Scheme::RsaPss(hash)) => (bits - 1).div_ceil(8) >= 2 * hash.bytes() + 2,
            (KeyType::Ecdsa(curve), Scheme::Ecdsa(hash) | Scheme::EcdsaFixed(hash)) => matches!(
                (curve, hash),
                (Curve::P256, Hash::Sha256) | (Curve::P384, Hash::Sha384) | (Curve::P521, Hash::Sha512)
            ),
            _ => false,
        }
    }

    /// Signs a message. Returns `None` if the scheme is not supported, or if the system provides no random bytes.
    pub fn sign(&self, scheme: Scheme, message: &[u8]) -> Option<Vec<u8>> {
        if !self.supports(scheme) {
            return None;
        }
        let signature = match &self.signer {
            Signer::UsualRsa(pair) => sign_usual_rsa(pair, scheme, message)?,
            Signer::Ecdsa(pair) => pair.sign(&SystemRandom::new(), message).ok()?.as_ref().to_vec(),
            Signer::Ed25519(pair) => pair.sign(message).as_ref().to_vec(),
            Signer::Rare(key) => key.sign(scheme, message)?,
        };
        match (self.public.key_type(), scheme) {
            (KeyType::Ecdsa(curve), Scheme::Ecdsa(_)) => curve.signature_to_der(&signature),
            _ => Some(signature),
        }
    }
}

impl std::fmt::Debug for PrivateKey {
    /// Omits the secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PrivateKey")
            .field(&self.public.key_type())
            .finish()
    }
}

fn malformed() -> Error {
    Error::malformed("private key")
}

/// Parses an RSAPrivateKey (RFC 8017).
fn pkcs1(der: &[u8]) -> Result<PrivateKey, Error> {
    let mut fields = Reader(der).enter(SEQUENCE).ok_or_else(malformed)?;
    fields
        .small_integer(INTEGER)
        .filter(|version| *version <= 1)
        .ok_or_else(malformed)?;
    let mut public_fields = fields;
    let public = PublicKey::read_rsa(&mut public_fields).ok_or_else(malformed)?;
    public.check_usable()?;
    let signer = match RsaKeyPair::from_der(der) {
        Ok(pair) => Signer::UsualRsa(Box::new(pair)),
        Err(_) => {
            rare::check_available("an RSA key of this size or form")?;
            let inconsistent = || Error::new("the numbers of the RSA key are inconsistent");
            Signer::Rare(rare::Signer::rsa(fields).ok_or_else(inconsistent)?)
        }
    };
    Ok(PrivateKey { signer, public })
}

/// Parses an ECPrivateKey (RFC 5915). `parameters` are those of the PKCS #8 structure around it, if any.
fn sec1(der: &[u8], parameters: &[u8]) -> Result<PrivateKey, Error> {
    let mut fields = Reader(der).enter(SEQUENCE).ok_or_else(malformed)?;
    fields
        .small_integer(INTEGER)
        .filter(|version| *version == 1)
        .ok_or_else(malformed)?;
    let secret = fields.take(OCTET_STRING).ok_or_else(malformed)?;
    let own_parameters = fields.take(constructed(0)).unwrap_or_default();
    let curve = Curve::named(match Reader(parameters).oid() {
        Some(_) => parameters,
        None => own_parameters,
    })?;
    if curve == Curve::P224 {
        return Err(Error::new(
            "TLS 1.3 and JWTs have no signatures with the curve P-224; use a key with P-256",
        ));
    }
    // Some programs drop the leading zeros of the secret, and others add one.
    let secret = curve.pad(secret).ok_or_else(malformed)?;
    // The public key is optional, and Go ignores it. If it is right, it saves a slow multiplication.
    let given = fields
        .enter(constructed(1))
        .and_then(|mut field| field.aligned_bits());
    let given = given.filter(|_| curve != Curve::P521);
    if let Some(key) = given.and_then(|point| ecdsa(curve, &secret, point)) {
        return Ok(key);
    }
    rare::check_available("P-521, or a key file that lacks its public key,")?;
    rare::public_point(curve, &secret)
        .and_then(|point| ecdsa(curve, &secret, point))
        .ok_or_else(malformed)
}

/// Creates a key. Except for P-521, checks that the point belongs to the secret.
fn ecdsa(curve: Curve, secret: &[u8], point: Vec<u8>) -> Option<PrivateKey> {
    let usual = |algorithm| {
        Some(Signer::Ecdsa(Box::new(ecdsa_key_pair(
            algorithm, secret, &point,
        )?)))
    };
    let signer = match curve {
        Curve::P224 => return None,
        Curve::P256 => usual(&algorithms::ECDSA_P256_SHA256_FIXED_SIGNING)?,
        Curve::P384 => usual(&algorithms::ECDSA_P384_SHA384_FIXED_SIGNING)?,
        Curve::P521 => Signer::Rare(rare::Signer::p521(secret)?),
    };
    let public = PublicKey(Public::Ecdsa(curve, point));
    Some(PrivateKey { signer, public })
}

/// Parses a CurvePrivateKey (RFC 8410).
fn ed25519(der: &[u8]) -> Option<PrivateKey> {
    let pair = Ed25519KeyPair::from_seed_unchecked(Reader(der).take(OCTET_STRING)?).ok()?;
    Some(PrivateKey {
        public: PublicKey(Public::Ed25519(pair.public_key().as_ref().to_vec())),
        signer: Signer::Ed25519(pair),
    })
}

fn sign_usual_rsa(pair: &RsaKeyPair, scheme: Scheme, message: &[u8]) -> Option<Vec<u8>> {
    let encoding: &'static dyn algorithms::RsaEncoding = match scheme {
        Scheme::RsaPkcs1(Hash::Sha256) => &algorithms::RSA_PKCS1_SHA256,
        Scheme::RsaPkcs1(Hash::Sha384) => &algorithms::RSA_PKCS1_SHA384,
        Scheme::RsaPkcs1(Hash::Sha512) => &algorithms::RSA_PKCS1_SHA512,
        Scheme::RsaPss(Hash::Sha256) => &algorithms::RSA_PSS_SHA256,
        Scheme::RsaPss(Hash::Sha384) => &algorithms::RSA_PSS_SHA384,
        Scheme::RsaPss(Hash::Sha512) => &algorithms::RSA_PSS_SHA512,
        _ => return None,
    };
    let mut signature = vec![0; rsa_signature_len(pair)];
    pair.sign(encoding, &SystemRandom::new(), message, &mut signature)
        .ok()?;
    Some(signature)
}

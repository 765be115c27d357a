//! What Go supports and ring does not, from RustCrypto: P-224, P-521, ECDSA with SHA-512, and unusual RSA keys.

use super::library::signature::RsaPublicKeyComponents;
use super::public_key::RSA_BITS_MIN;
use crate::der::{INTEGER, Reader, SEQUENCE};
use crate::{Curve, Error, Hash, Scheme};
use p521::ecdsa::signature::Signer as _;
use rsa::BoxedUint;
use rsa::sha2::{Sha256, Sha384, Sha512};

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

/// Fails in a build without this module.
pub(crate) fn check_available(_what: &str) -> Result<(), Error> {
    Ok(())
}

/// Returns whether a point is uncompressed and on the curve.
pub(crate) fn contains(curve: Curve, point: &[u8]) -> bool {
    point.starts_with(&[4])
        && with_library!(curve, library => library::PublicKey::from_sec1_bytes(point).is_ok())
}

/// Returns the uncompressed public point for a padded secret.
pub(crate) fn public_point(curve: Curve, secret: &[u8]) -> Option<Vec<u8>> {
    with_library!(curve, library => {
        let public = library::SecretKey::from_slice(secret).ok()?.public_key();
        Some(public.to_sec1_bytes().into_vec())
    })
}

/// Verifies a signature in DER.
pub(crate) fn verify_ecdsa(curve: Curve, point: &[u8], hash: &[u8], signature: &[u8]) -> Option<()> {
    with_library!(curve, library => {
        use library::ecdsa::signature::hazmat::PrehashVerifier as _;
        let signature = library::ecdsa::Signature::from_der(signature).ok()?;
        let key = library::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
        key.verify_prehash(hash, &signature).ok()
    })
}

pub(crate) fn verify_rsa(
    key: RsaPublicKeyComponents<&[u8]>,
    scheme: Scheme,
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    if signature.len() != key.n.len() {
        return None;
    }
    let [modulus, exponent] = [key.n, key.e].map(BoxedUint::from_be_slice_vartime);
    // TLS limits the keys that the other side sends. A longer key is that of a trusted CA.
    let key = rsa::PublicKey::new_with_size_limits(modulus, exponent, RSA_BITS_MIN..=key.n.len() * 8).ok()?;
    match scheme {
        Scheme::RsaPkcs1(Hash::Sha256) => key.pkcs1v15_verify::<Sha256>(message, signature).ok(),
        Scheme::RsaPkcs1(Hash::Sha384) => key.pkcs1v15_verify::<Sha384>(message, signature).ok(),
        Scheme::RsaPkcs1(Hash::Sha512) => key.pkcs1v15_verify::<Sha512>(message, signature).ok(),
        Scheme::RsaPss(Hash::Sha256) => key.pss_verify::<Sha256>(message, signature).ok(),
        Scheme::RsaPss(Hash::Sha384) => key.pss_verify::<Sha384>(message, signature).ok(),
        Scheme::RsaPss(Hash::Sha512) => key.pss_verify::<Sha512>(message, signature).ok(),
        _ => None,
    }
}

pub(crate) enum Signer {
    Rsa(Box<rsa::PrivateKey>),
    P521(Box<p521::ecdsa::SigningKey>),
}

impl Signer {
    /// Takes the fields of an RSAPrivateKey after its version.
    pub(crate) fn rsa(fields: Reader<'_>) -> Option<Signer> {
        read_rsa(fields).map(Box::new).map(Signer::Rsa)
    }

    pub(crate) fn p521(secret: &[u8]) -> Option<Signer> {
        p521::ecdsa::SigningKey::from_slice(secret)
            .ok()
            .map(Box::new)
            .map(Signer::P521)
    }

    pub(crate) fn sign(&self, scheme: Scheme, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Signer::Rsa(key) => sign_rsa(key, scheme, message),
            Signer::P521(key) => Some(p521::ecdsa::Signature::to_vec(&key.try_sign(message).ok()?)),
        }
    }
}

fn read_rsa(mut fields: Reader<'_>) -> Option<rsa::PrivateKey> {
    let number = |fields: &mut Reader<'_>| fields.positive().map(BoxedUint::from_be_slice_vartime);
    let [modulus, public, private, p, q] = [(); 5].map(|()| number(&mut fields));
    let mut primes = vec![p?, q?];
    // The library computes the three values for the Chinese remainder theorem itself.
    for _ in 0..3 {
        fields.optional(INTEGER, Reader::take)?;
    }
    if let Some(others) = fields.optional(SEQUENCE, Reader::enter)? {
        primes.extend(others.all(|other| number(&mut other.enter(SEQUENCE)?))?);
    }
    let parts = (modulus?, public?, private?, primes);
    // Primes of different lengths make signing slower, so they are the second choice.
    let (modulus, public, private, primes) = parts.clone();
    rsa::PrivateKey::from_components(modulus, public, private, primes)
        .or_else(|_| rsa::PrivateKey::from_components_with_wide_primes(parts.0, parts.1, parts.2, parts.3))
        .ok()
}

/// Signs with blinding, which the library's feature `getrandom` turns on.
fn sign_rsa(key: &rsa::PrivateKey, scheme: Scheme, message: &[u8]) -> Option<Vec<u8>> {
    match scheme {
        Scheme::RsaPkcs1(Hash::Sha256) => key.pkcs1v15_sign::<Sha256>(message).ok(),
        Scheme::RsaPkcs1(Hash::Sha384) => key.pkcs1v15_sign::<Sha384>(message).ok(),
        Scheme::RsaPkcs1(Hash::Sha512) => key.pkcs1v15_sign::<Sha512>(message).ok(),
        Scheme::RsaPss(Hash::Sha256) => key.pss_sign::<Sha256>(message).ok(),
        Scheme::RsaPss(Hash::Sha384) => key.pss_sign::<Sha384>(message).ok(),
        Scheme::RsaPss(Hash::Sha512) => key.pss_sign::<Sha512>(message).ok(),
        _ => None,
    }
}

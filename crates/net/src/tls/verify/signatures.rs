//! The signatures with which both sides of a handshake prove that they hold their keys.
//!
//! The functions of rustls for this parse the certificate with webpki, and support fewer keys than Go.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::CertificateDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, ProtocolVersion, SignatureAlgorithm,
    SignatureScheme,
};
use std::sync::Arc;
use x509::{Curve, Hash, KeyType, PrivateKey, Scheme};

/// The supported schemes, in order of preference.
const SCHEMES: [(SignatureScheme, Scheme); 10] = [
    (
        SignatureScheme::ECDSA_NISTP256_SHA256,
        Scheme::Ecdsa(Hash::Sha256),
    ),
    (
        SignatureScheme::ECDSA_NISTP384_SHA384,
        Scheme::Ecdsa(Hash::Sha384),
    ),
    (
        SignatureScheme::ECDSA_NISTP521_SHA512,
        Scheme::Ecdsa(Hash::Sha512),
    ),
    (SignatureScheme::ED25519, Scheme::Ed25519),
    (SignatureScheme::RSA_PSS_SHA256, Scheme::RsaPss(Hash::Sha256)),
    (SignatureScheme::RSA_PSS_SHA384, Scheme::RsaPss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA512, Scheme::RsaPss(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA256, Scheme::RsaPkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, Scheme::RsaPkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, Scheme::RsaPkcs1(Hash::Sha512)),
];

/// Returns the schemes that [`verify`] supports.
pub(crate) fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.iter().map(|(name, _)| *name).collect()
}

/// Verifies the signature of the other side.
pub(crate) fn verify(
    version: ProtocolVersion,
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = crate::tls::verify::parse(certificate)?;
    let key = certificate.public_key();
    key.check_usable().map_err(crate::tls::verify::failed)?;
    let mut schemes = SCHEMES
        .iter()
        .filter(|(name, _)| *name == signed.scheme)
        .map(|(_, scheme)| *scheme);
    let scheme = schemes
        .find(|scheme| version == ProtocolVersion::TLSv1_2 || is_allowed_in_tls13(*scheme, key.key_type()))
        .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    match key.verify(scheme, message, signed.signature()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Applies RFC 8446, section 4.2.3: RSA needs PSS, and each curve has one hash function.
fn is_allowed_in_tls13(scheme: Scheme, key: KeyType) -> bool {
    matches!(
        (scheme, key),
        (Scheme::RsaPss(_) | Scheme::Ed25519, _)
            | (Scheme::Ecdsa(Hash::Sha256), KeyType::Ecdsa(Curve::P256))
            | (Scheme::Ecdsa(Hash::Sha384), KeyType::Ecdsa(Curve::P384))
            | (Scheme::Ecdsa(Hash::Sha512), KeyType::Ecdsa(Curve::P521))
    )
}

/// The private key of this side.
#[derive(Debug)]
pub(crate) struct HandshakeKey(Arc<PrivateKey>);

impl HandshakeKey {
    pub(crate) fn new(key: PrivateKey) -> HandshakeKey {
        HandshakeKey(Arc::new(key))
    }
}

impl SigningKey for HandshakeKey {
    /// rustls offers only the schemes that the negotiated version allows.
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let mut schemes = SCHEMES.into_iter();
        let (name, scheme) =
            schemes.find(|(name, scheme)| offered.contains(name) && self.0.supports(*scheme))?;
        let key = Arc::clone(&self.0);
        Some(Box::new(HandshakeSigner { key, name, scheme }))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.0.public_key().key_type() {
            KeyType::Rsa(_) => SignatureAlgorithm::RSA,
            KeyType::Ecdsa(_) => SignatureAlgorithm::ECDSA,
            KeyType::Ed25519 => SignatureAlgorithm::ED25519,
            KeyType::Unsupported => SignatureAlgorithm::Anonymous,
        }
    }
}

#[derive(Debug)]
struct HandshakeSigner {
    key: Arc<PrivateKey>,
    name: SignatureScheme,
    scheme: Scheme,
}

impl Signer for HandshakeSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.key
            .sign(self.scheme, message)
            .ok_or_else(|| Error::General("signing failed".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.name
    }
}

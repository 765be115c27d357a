//! A TLS client and a TLS server that present any certificate and check none.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, Signer, SigningKey, SingleCertAndKey};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, ServerConfig, ServerConnection,
    SignatureAlgorithm, SignatureScheme, StreamOwned, SupportedProtocolVersion,
};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use x509::{Hash, PrivateKey, Scheme};

#[expect(deprecated, reason = "tests need no post-quantum key exchange")]
pub(crate) fn default_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

const SCHEMES: [(SignatureScheme, Scheme); 5] = [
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
];

/// A certificate chain with its key.
#[derive(Clone)]
pub struct Identity(Arc<CertifiedKey>);

impl Identity {
    /// Creates an identity from DER.
    pub fn new(chain: Vec<Vec<u8>>, key: &[u8]) -> Identity {
        let key = PrivateKey::from_der(key).expect("a usable key");
        let (name, scheme) = SCHEMES
            .into_iter()
            .find(|(_, scheme)| key.supports(*scheme))
            .expect("a scheme");
        let key = Arc::new(Key(Arc::new(key), name, scheme));
        Identity(Arc::new(CertifiedKey::new(
            chain.into_iter().map(Into::into).collect(),
            key,
        )))
    }

    /// Returns whether a server responds to a client with this identity.
    pub(crate) fn is_admitted(
        &self,
        address: SocketAddr,
        version: &'static SupportedProtocolVersion,
    ) -> bool {
        let config = ClientConfig::builder_with_provider(default_provider().into())
            .with_protocol_versions(&[version])
            .expect("a supported version")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AcceptAll))
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(self.0.clone())));
        let connection = ClientConnection::new(config.into(), address.ip().into()).expect("a connection");
        let stream = with_timeout(TcpStream::connect(address).expect("the member listens"));
        get(StreamOwned::new(connection, stream), "/version")
    }

    /// Returns whether a client sends data to a server with this identity.
    pub(crate) fn is_trusted_by(&self, stream: TcpStream) -> bool {
        let mut config = ServerConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("supported versions")
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(self.0.clone())));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let connection = ServerConnection::new(config.into()).expect("a connection");
        succeeded(StreamOwned::new(connection, with_timeout(stream)).read_exact(&mut [0]))
    }
}

pub(crate) fn with_timeout(stream: TcpStream) -> TcpStream {
    stream.set_nonblocking(false).expect("an option");
    stream
        .set_read_timeout(Some(Duration::from_secs(100)))
        .expect("an option");
    stream
}

/// Returns whether an HTTP request gets the status 200.
pub(crate) fn get(mut stream: impl Read + Write, path: &str) -> bool {
    let text = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let mut status = [0; 12];
    succeeded(
        stream
            .write_all(text.as_bytes())
            .and_then(|()| stream.read_exact(&mut status)),
    ) && status.ends_with(b"200")
}

fn succeeded(result: std::io::Result<()>) -> bool {
    let kind = result.err().map(|error| error.kind());
    assert_ne!(
        kind,
        Some(ErrorKind::WouldBlock),
        "the other side neither responds nor closes"
    );
    kind.is_none()
}

#[derive(Clone, Debug)]
struct Key(Arc<PrivateKey>, SignatureScheme, Scheme);

impl SigningKey for Key {
    fn choose_scheme(&self, _: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(self.clone()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.2 {
            Scheme::RsaPss(_) => SignatureAlgorithm::RSA,
            _ => SignatureAlgorithm::ECDSA,
        }
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        Ok(self.0.sign(self.2, message).expect("a supported scheme"))
    }

    fn scheme(&self) -> SignatureScheme {
        self.1
    }
}

#[derive(Debug)]
pub(crate) struct AcceptAll;

type Verified = Result<HandshakeSignatureValid, Error>;

impl ServerCertVerifier for AcceptAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Verified {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Verified {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        SCHEMES.iter().map(|(name, _)| *name).collect()
    }
}

//! Verifiers for rustls. They check the chain with the crate `x509`, then the allowed names and the revocation list.

pub(crate) mod crl;
pub(crate) mod rejected;
pub(crate) mod signatures;

use crate::tls::AllowedNames;
use crl::Crl;
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, ProtocolVersion,
    SignatureScheme,
};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use x509::{Certificate, Date, KeyType, Purpose, TrustedRoots, VerifyError};

/// Go's limit for the keys that the other side sends. It bounds the cost of a handshake.
pub(crate) const RSA_BITS_MAX: usize = 8192;

/// Checks beyond the chain of signatures.
#[derive(Clone, Debug)]
pub(crate) struct VerifyPolicy {
    pub(crate) allowed: AllowedNames,
    pub(crate) crl: Option<Arc<Crl>>,
}

impl VerifyPolicy {
    fn check(&self, presented: &Presented) -> Result<(), Error> {
        if !self.allowed.permits(&presented.leaf) {
            // Causes the same alert as in Go. `to_go_error` translates it back.
            return Err(CertificateError::NotValidForName.into());
        }
        match &self.crl {
            Some(crl) => crl.check(std::iter::once(&presented.leaf).chain(&presented.intermediates)),
            None => Ok(()),
        }
    }
}

/// Verification error with etcd's message.
pub(crate) struct VerificationFailure(pub String);

impl fmt::Display for VerificationFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for VerificationFailure {
    /// rustls shows this form to users.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for VerificationFailure {}

impl From<VerificationFailure> for Error {
    fn from(failure: VerificationFailure) -> Error {
        CertificateError::Other(OtherError(Arc::new(failure))).into()
    }
}

/// Returns an error with the beginning that Go's messages have.
pub(crate) fn failed(reason: impl fmt::Display) -> Error {
    VerificationFailure(format!("tls: failed to verify certificate: x509: {reason}")).into()
}

/// Parses a certificate of the other side.
pub(crate) fn parse(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    let certificate = Certificate::from_der_tolerantly(der)
        .map_err(|error| VerificationFailure(format!("tls: failed to parse certificate: x509: {error}")))?;
    match certificate.public_key().key_type() {
        KeyType::Rsa(bits) if bits > RSA_BITS_MAX => Err(failed(format_args!(
            "certificate {:?} contains an RSA key larger than {RSA_BITS_MAX} bits",
            certificate.subject()
        ))),
        _ => Ok(certificate),
    }
}

/// Logs the flaw of an accepted chain. Every handshake with that chain finds it again.
fn warn_once(flaw: String) {
    const REMEMBERED_MAX: usize = 100;
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut logged = LOGGED.lock();
    if logged.len() < REMEMBERED_MAX && logged.insert(flaw.clone()) {
        tracing::warn!(
            flaw,
            "accepted a certificate that etcd and Go clients reject; replace it"
        );
        if logged.len() == REMEMBERED_MAX {
            tracing::warn!(
                flaws = REMEMBERED_MAX,
                "too many flawed certificates; further ones are accepted without a warning"
            );
        }
    }
}

/// The certificates that the other side sent.
struct Presented {
    leaf: Certificate,
    intermediates: Vec<Certificate>,
}

impl Presented {
    /// Leaves out intermediates that cannot be parsed, because the chain may not need them.
    fn parse(leaf: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> Result<Presented, Error> {
        Ok(Presented {
            leaf: parse(leaf)?,
            intermediates: intermediates.iter().flat_map(parse).collect(),
        })
    }

    /// Verifies the chain. The errors of rustls select the alert, so they are used wherever they tell the whole reason.
    fn verify(&self, roots: &TrustedRoots, purpose: Purpose, time: UnixTime) -> Result<(), Error> {
        let now = Date(i64::try_from(time.as_secs()).unwrap_or(i64::MAX));
        let unix = |date: Date| UnixTime::since_unix_epoch(Duration::from_secs(date.0.max(0).unsigned_abs()));
        let fault = match roots.verify_tolerantly(&self.leaf, &self.intermediates, purpose, now) {
            Ok(flaw) => {
                flaw.into_iter().for_each(warn_once);
                return Ok(());
            }
            Err(VerifyError::Other(reason)) => return Err(failed(reason)),
            Err(VerifyError::UnknownAuthority) => CertificateError::UnknownIssuer,
            Err(VerifyError::BadSignature) => CertificateError::BadSignature,
            Err(VerifyError::IncompatibleUsage) => CertificateError::InvalidPurpose,
            Err(VerifyError::Expired(date)) => CertificateError::ExpiredContext {
                time,
                not_after: unix(date),
            },
            Err(VerifyError::NotYetValid(date)) => CertificateError::NotValidYetContext {
                time,
                not_before: unix(date),
            },
        };
        Err(fault.into())
    }

    fn verify_name(&self, name: &ServerName<'_>) -> Result<(), Error> {
        let host = name.to_str();
        if self.leaf.is_valid_for(&host) {
            return Ok(());
        }
        let valid_for = crate::tls::Certificate::new(&self.leaf).valid_for();
        if valid_for.is_empty()
            && self
                .leaf
                .common_name()
                .is_some_and(|own| own.eq_ignore_ascii_case(&host))
        {
            return Err(failed(
                "certificate relies on legacy Common Name field, use SANs instead",
            ));
        }
        Err(CertificateError::NotValidForNameContext {
            expected: name.to_owned(),
            presented: Some(valid_for)
                .into_iter()
                .filter(|names| !names.is_empty())
                .collect(),
        }
        .into())
    }
}

/// Verifies client certificates.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) roots: TrustedRoots,
    /// Names of CAs, by which a client chooses among its certificates.
    pub(crate) hints: Vec<DistinguishedName>,
    pub(crate) policy: VerifyPolicy,
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let presented = Presented::parse(end, intermediates)?;
        presented
            .verify(&self.roots, Purpose::Client, now)
            .and_then(|()| self.policy.check(&presented))
            .inspect_err(|_| rejected::note(&presented.leaf, &crl::serial(&presented.leaf)))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signatures::schemes()
    }
}

/// Verifies server certificates.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    /// `None` accepts any well-formed certificate. The server must still prove that it holds the key.
    pub(crate) roots: Option<TrustedRoots>,
    pub(crate) policy: VerifyPolicy,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let presented = Presented::parse(end, intermediates)?;
        if let Some(roots) = &self.roots {
            presented.verify(roots, Purpose::Server, now)?;
            presented.verify_name(name)?;
            self.policy.check(&presented)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify(ProtocolVersion::TLSv1_2, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signatures::verify(ProtocolVersion::TLSv1_3, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signatures::schemes()
    }
}

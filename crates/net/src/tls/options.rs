//! TLS options of listeners and clients.

use crate::tls::Protocol;
use std::path::PathBuf;

/// Paths and rules. Files are loaded later, because they may change between handshakes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Certificate of a server. Also used by a client without a `client_certificate`.
    pub certificate: Option<KeyPairPaths>,
    /// Certificate of a client.
    pub client_certificate: Option<KeyPairPaths>,
    /// File of trusted CA certificates. `None` for the system's.
    pub trusted_ca: Option<PathBuf>,
    /// Require client certificates even without a [`Options::trusted_ca`].
    pub require_certificate: bool,
    /// Certificate revocation list, PEM or DER. As in etcd, only serial numbers are compared; dates and issuer are
    /// ignored.
    pub crl: Option<PathBuf>,
    /// Names that valid certificates must have.
    pub allowed: AllowedNames,
    /// Accept every server certificate, for clusters whose members use self-signed ones.
    pub insecure_skip_verify: bool,
    /// Versions and cipher suites.
    pub protocol: Protocol,
}

/// Paths of a certificate and its key, both PEM.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyPairPaths {
    /// The certificate, followed by intermediate certificates.
    pub certificate: PathBuf,
    /// PKCS #1, PKCS #8 or SEC 1, not encrypted.
    pub key: PathBuf,
}

/// Names that the other side's certificate must have, in addition to a valid chain.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum AllowedNames {
    /// Any name.
    #[default]
    Any,
    /// One of these as its common name.
    CommonNames(Vec<String>),
    /// Valid for one of these hosts.
    Hosts(Vec<String>),
}

impl Options {
    /// Returns whether a server requests client certificates. As in etcd, a configured CA is sufficient.
    pub fn requests_certificate(&self) -> bool {
        self.require_certificate || self.trusted_ca.is_some()
    }
}

impl AllowedNames {
    /// Returns whether a verified certificate has an allowed name.
    pub(crate) fn permits(&self, certificate: &x509::Certificate) -> bool {
        match self {
            AllowedNames::Any => true,
            AllowedNames::CommonNames(names) => {
                let own = certificate.common_name().unwrap_or_default();
                names.iter().any(|name| name == own)
            }
            AllowedNames::Hosts(hosts) => hosts.iter().any(|host| certificate.is_valid_for(host)),
        }
    }
}

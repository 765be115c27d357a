//! Errors in the TLS configuration.

use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// Error in TLS files or settings.
#[derive(Debug, Error)]
pub enum Error {
    /// A configured file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A file has invalid content.
    #[error("{}: no usable {what}: {reason}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// Expected content.
        what: &'static str,
        /// Cause of the error.
        reason: String,
    },
    /// A file could not be written.
    #[error("cannot write {}: {source}", path.display())]
    Write {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// Certificate and key do not match.
    #[error("the key in {} does not belong to the certificate in {}", key.display(), certificate.display())]
    Mismatch {
        /// File of the certificate.
        certificate: PathBuf,
        /// File of the key.
        key: PathBuf,
    },
    /// A server needs a certificate.
    #[error("KeyFile and CertFile are not presented")]
    NoCertificate,
    /// Client certificates are requested, but there is no CA to verify them with. Only logged, because etcd starts.
    #[error("cannot verify client certificates: the system has no CA certificates; set --trusted-ca-file")]
    NoRootCertificates,
    /// Unknown TLS version. The message is etcd's.
    #[error("unexpected TLS version {0:?} (must be one of: TLS1.2, TLS1.3)")]
    UnknownVersion(String),
    /// The minimum version is above the maximum. The message is etcd's.
    #[error("min version ({min}) is greater than max version ({max})")]
    EmptyVersionRange {
        /// Minimum version.
        min: String,
        /// Maximum version.
        max: String,
    },
    /// Cipher suites are set without TLS 1.2, but those of TLS 1.3 are not configurable. The message is etcd's.
    #[error("cipher suites cannot be configured when only TLS1.3 is enabled")]
    SuitesWithoutTls12,
    /// Unknown cipher suite. The message is etcd's.
    #[error("unexpected TLS cipher suite {0:?}")]
    UnknownSuite(String),
    /// TLS 1.3 is disabled, and all listed suites are of the kinds that Go supports and this server does not: CBC, RC4,
    /// 3DES, or a key exchange without forward secrecy.
    #[error(
        "TLS cipher suite {suite:?} is not supported, because it lacks forward secrecy or authenticated encryption; \
         choose from {available}"
    )]
    UnsupportedSuite {
        /// The suite.
        suite: String,
        /// Names of the supported suites.
        available: String,
    },
    /// Unexpected error of a library.
    #[error("cannot set up TLS: {0}")]
    Setup(String),
}

//! The validity periods of the certificates that this process uses, for metrics.

use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use x509::Certificate;

/// All servers and clients of the process. Like its memory and descriptors, they belong to no single component.
static SOURCES: Mutex<Vec<Weak<dyn CertificateSource>>> = Mutex::new(Vec::new());

/// A certificate that is presented or trusted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct CertificateInUse {
    /// The file from which it was loaded.
    pub file: PathBuf,
    /// Its subject, such as `CN=node1,O=example`.
    pub subject: String,
    /// Last second of validity, since 1970.
    pub not_after: i64,
    /// First second of validity, since 1970.
    pub not_before: i64,
}

/// A configuration with certificates.
pub(crate) trait CertificateSource: Send + Sync {
    /// Returns the certificates that the next handshake would use.
    fn certificates(&self) -> Vec<CertificateInUse>;
}

/// Includes a source in [`certificates_in_use`] until it is dropped.
pub(crate) fn register(source: &Arc<impl CertificateSource + 'static>) {
    let mut sources = SOURCES.lock();
    sources.retain(|source| source.strong_count() > 0);
    sources.push(Arc::downgrade(source) as _);
}

/// Returns the certificates that the next handshakes of all servers and clients would use, without the system's CAs.
/// Reloads changed files. For each file and subject, returns the certificate that expires first.
pub fn certificates_in_use() -> Vec<CertificateInUse> {
    let sources: Vec<_> = SOURCES.lock().iter().filter_map(Weak::upgrade).collect();
    let mut all: Vec<_> = sources.iter().flat_map(|source| source.certificates()).collect();
    all.sort();
    all.dedup_by(|a, b| a.file == b.file && a.subject == b.subject);
    all
}

/// Describes the certificates of a file. Omits those that were renewed with the same key, because the new one stands in
/// for them.
pub(crate) fn describe(file: &Path, certificates: &[Certificate]) -> Vec<CertificateInUse> {
    let is_renewed = |old: &Certificate| {
        certificates.iter().any(|new| {
            new.subject_der() == old.subject_der()
                && new.public_key() == old.public_key()
                && new.not_before() <= old.not_after()
                && new.not_after() > old.not_after()
        })
    };
    let current = certificates.iter().filter(|certificate| !is_renewed(certificate));
    let describe = |certificate: &Certificate| CertificateInUse {
        file: file.to_owned(),
        subject: certificate.subject(),
        not_after: certificate.not_after().0,
        not_before: certificate.not_before().0,
    };
    current.map(describe).collect()
}

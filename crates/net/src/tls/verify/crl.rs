//! Certificate revocation lists.

use super::VerificationFailure;
use crate::tls::reload::file_reloader::FileReloader;
use crate::tls::{Error, files};
use rustls::CertificateError;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use x509::{Certificate, RevocationList, pem};

/// The revocation lists of a file, which is reloaded when it has changed.
#[derive(Debug)]
pub(crate) struct Crl {
    pub(crate) path: PathBuf,
    lists: FileReloader<Lists>,
}

/// The content of a file.
#[derive(Debug, Default)]
pub(crate) struct Lists {
    lists: Vec<RevocationList>,
    /// Hashes of all serial numbers, to notice when some disappear.
    entries: BTreeSet<u64>,
}

impl Crl {
    /// Loads the list. As in etcd, the file may appear after the start.
    pub(crate) fn open(path: &Path) -> Crl {
        let files = vec![path.to_owned()];
        let loaded = FileReloader::new(files.clone(), || read_lists(path));
        let lists = loaded.unwrap_or_else(|error| {
            tracing::warn!(
                error = error.to_string(),
                "cannot read the certificate revocation list; rejecting all certificates until it can be read"
            );
            FileReloader::unloaded(files, Lists::default())
        });
        Crl {
            path: path.to_owned(),
            lists,
        }
    }

    /// Returns the lists that the file has now.
    pub(crate) fn current(&self) -> Result<Arc<Lists>, Error> {
        self.lists.current(|previous| {
            let next = read_lists(&self.path)?;
            let removed = previous.entries.difference(&next.entries).count();
            if removed > 0 {
                tracing::warn!(
                    path = %self.path.display(),
                    removed,
                    "certificates were removed from the revocation list; they are accepted again unless they have expired"
                );
            }
            Ok(next)
        })
    }

    /// Returns the lists that were read last.
    pub(crate) fn last(&self) -> Arc<Lists> {
        self.lists.last()
    }

    /// Rejects revoked certificates. Rejects all certificates while the list cannot be read, because any of them might
    /// be revoked.
    pub(crate) fn check<'a>(
        &self,
        presented: impl IntoIterator<Item = &'a Certificate>,
    ) -> Result<(), rustls::Error> {
        let lists = self.current().map_err(|error| {
            VerificationFailure(format!("cannot read the certificate revocation list: {error}"))
        })?;
        for certificate in presented {
            if lists.revokes(certificate, false) {
                return Err(CertificateError::Revoked.into());
            }
        }
        Ok(())
    }
}

impl Lists {
    /// Returns whether one of the lists is from the CA of a certificate.
    pub(crate) fn has_issuer_of(&self, certificate: &Certificate) -> bool {
        self.lists.iter().any(|list| list.has_issuer_of(certificate))
    }

    /// Serial numbers are unique only for one CA. But etcd ignores the issuer, so a list that another CA has signed may be
    /// meant for a certificate whose own CA has none, or whose number is too long to match by chance.
    ///
    /// `had_own_list` says that the certificate's CA has a list, even if it is not among these.
    pub(crate) fn revokes(&self, certificate: &Certificate, had_own_list: bool) -> bool {
        let mut matching = self.lists.iter().filter(|list| list.has_serial_of(certificate));
        matching.any(|list| {
            list.has_issuer_of(certificate)
                || certificate.serial().len() >= 8
                || !(had_own_list || self.has_issuer_of(certificate))
        })
    }

    fn add(&mut self, der: &[u8]) -> Result<(), x509::Error> {
        self.lists.extend(RevocationList::parse_all(der)?);
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let serials = x509::revoked_serials(der)?;
        self.entries
            .extend(serials.iter().map(|serial| hasher.hash_one(serial)));
        Ok(())
    }
}

/// Formats the serial number of a certificate for the log.
pub(crate) fn serial(certificate: &Certificate) -> String {
    let bytes = certificate.serial().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the error that would make a revocation file reject all certificates.
pub fn check_crl(path: &Path) -> Result<(), Error> {
    read_lists(path).map(drop)
}

/// Returns all lists in a file. A damaged list is an error, because it may revoke any certificate.
fn read_lists(path: &Path) -> Result<Lists, Error> {
    let unusable = |reason: String| files::unusable(path, "certificate revocation list", reason);
    let bytes = files::read(path)?;
    let pem::File { blocks, damaged } = pem::parse(&bytes);
    if let Some(line) = damaged.first() {
        return Err(unusable(format!("the PEM block in line {line} is damaged")));
    }
    let mut lists = Lists::default();
    if blocks.is_empty() {
        lists.add(&bytes).map_err(|error| unusable(error.to_string()))?;
        return Ok(lists);
    }
    let end = b"-----END ";
    if bytes.windows(end.len()).filter(|part| part == end).count() > blocks.len() {
        return Err(unusable("a PEM block lacks its BEGIN line".to_owned()));
    }
    if bytes.iter().any(|byte| (1..b'\t').contains(byte)) {
        return Err(unusable(
            "the file mixes PEM and DER; convert all lists to PEM".to_owned(),
        ));
    }
    for pem::Block { label, der, line, .. } in blocks {
        match lists.add(&der) {
            Err(error) if label.contains("CRL") => return Err(unusable(format!("line {line}: {error}"))),
            // Some files also have the certificates of the CAs.
            Ok(()) | Err(_) => {}
        }
    }
    match lists.lists.is_empty() {
        true => Err(unusable("the file has no PEM block X509 CRL".to_owned())),
        false => Ok(lists),
    }
}

//! Certificate revocation lists.

use super::VerificationFailure;
use crate::reload::file_reloader::FileReloader;
use crate::{Error, files};
use rustls::CertificateError;
use std::path::{Path, PathBuf};
use x509::{Certificate, RevocationList, pem};

/// The revocation lists of a file, which is reloaded if it has changed before a handshake.
#[derive(Debug)]
pub(crate) struct Crl {
    path: PathBuf,
    lists: FileReloader<Vec<RevocationList>>,
}

impl Crl {
    /// Loads the list. As in etcd, the file may appear after the start.
    pub fn open(path: &Path) -> Crl {
        let files = vec![path.to_owned()];
        let loaded = FileReloader::new(files.clone(), || read_lists(path));
        let lists = loaded.unwrap_or_else(|error| {
            tracing::warn!(
                error = error.to_string(),
                "cannot read the certificate revocation list; rejecting all certificates until it can be read"
            );
            FileReloader::unloaded(files, Vec::new())
        });
        Crl {
            path: path.to_owned(),
            lists,
        }
    }

    /// Rejects revoked certificates. Rejects all certificates while the list cannot be read, because any of them might
    /// be revoked.
    pub fn check<'a>(
        &self,
        presented: impl IntoIterator<Item = &'a Certificate>,
    ) -> Result<(), rustls::Error> {
        let lists = self.lists.current(|_| read_lists(&self.path)).map_err(|error| {
            VerificationFailure(format!("cannot read the certificate revocation list: {error}"))
        })?;
        for certificate in presented {
            if is_revoked(&lists, certificate) {
                let serial: String = certificate
                    .serial()
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect();
                tracing::warn!(
                    serial,
                    "common-name" = certificate.common_name().unwrap_or_default(),
                    "rejected revoked certificate"
                );
                return Err(CertificateError::Revoked.into());
            }
        }
        Ok(())
    }
}

/// Serial numbers are unique only for one CA. But etcd ignores the issuer, so a list that another CA has signed may be meant
/// for a certificate whose own CA has none, or whose number is too long to match by chance.
fn is_revoked(lists: &[RevocationList], certificate: &Certificate) -> bool {
    let is_own = |list: &RevocationList| list.has_issuer_of(certificate);
    let mut matching = lists.iter().filter(|list| list.has_serial_of(certificate));
    matching.any(|list| is_own(list) || certificate.serial().len() >= 8 || !lists.iter().any(is_own))
}

/// Returns the error that would make a revocation file reject all certificates.
pub fn check_crl(path: &Path) -> Result<(), Error> {
    read_lists(path).map(drop)
}

/// Returns all lists in a file. A damaged list is an error, because it may revoke any certificate.
fn read_lists(path: &Path) -> Result<Vec<RevocationList>, Error> {
    let unusable = |reason: String| files::unusable(path, "certificate revocation list", reason);
    let bytes = files::read(path)?;
    let pem::File { blocks, damaged } = pem::parse(&bytes);
    if let Some(line) = damaged.first() {
        return Err(unusable(format!("the PEM block in line {line} is damaged")));
    }
    if blocks.is_empty() {
        return RevocationList::parse_all(&bytes).map_err(|error| unusable(error.to_string()));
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
    let mut lists = Vec::new();
    for pem::Block { label, der, line, .. } in blocks {
        match RevocationList::parse_all(&der) {
            Ok(joined) => lists.extend(joined),
            Err(error) if label.contains("CRL") => return Err(unusable(format!("line {line}: {error}"))),
            // Some files also have the certificates of the CAs.
            Err(_) => {}
        }
    }
    match lists.is_empty() {
        true => Err(unusable("the file has no PEM block X509 CRL".to_owned())),
        false => Ok(lists),
    }
}

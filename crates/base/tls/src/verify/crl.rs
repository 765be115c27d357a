//! Certificate revocation lists.

use super::VerificationFailure;
use crate::reload::file_reloader::FileReloader;
use crate::{Error, files};
use rustls::CertificateError;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use x509::{Certificate, pem};

/// The revocation lists of a file, which is reloaded if it has changed before a handshake.
#[derive(Debug)]
pub(crate) struct Crl {
    path: PathBuf,
    revoked_serials: FileReloader<HashSet<Vec<u8>>>,
}

impl Crl {
    /// Loads the list. As in etcd, the file may appear after the start.
    pub fn open(path: &Path) -> Crl {
        let files = vec![path.to_owned()];
        let loaded = FileReloader::new(files.clone(), || revoked_serials(path));
        let revoked_serials = loaded.unwrap_or_else(|error| {
            tracing::warn!(
                error = error.to_string(),
                "cannot read the certificate revocation list; rejecting all certificates until it can be read"
            );
            FileReloader::unloaded(files, HashSet::new())
        });
        Crl {
            path: path.to_owned(),
            revoked_serials,
        }
    }

    /// Rejects revoked certificates. Rejects all certificates while the list cannot be read, because any of them might
    /// be revoked.
    pub fn check<'a>(
        &self,
        presented: impl IntoIterator<Item = &'a Certificate>,
    ) -> Result<(), rustls::Error> {
        let revoked_serials = self
            .revoked_serials
            .current(|_| revoked_serials(&self.path))
            .map_err(|error| {
                VerificationFailure(format!("cannot read the certificate revocation list: {error}"))
            })?;
        for certificate in presented {
            if revoked_serials.contains(certificate.serial()) {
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

/// Returns the error that would make a revocation file reject all certificates.
pub fn check_crl(path: &Path) -> Result<(), Error> {
    revoked_serials(path).map(drop)
}

/// Returns the serial numbers of all lists in a file. A damaged list is an error, because it may revoke any certificate.
fn revoked_serials(path: &Path) -> Result<HashSet<Vec<u8>>, Error> {
    let unusable = |reason: String| files::unusable(path, "certificate revocation list", reason);
    let bytes = files::read(path)?;
    let pem::File { blocks, damaged } = pem::parse(&bytes);
    if let Some(line) = damaged.first() {
        return Err(unusable(format!("the PEM block in line {line} is damaged")));
    }
    if blocks.is_empty() {
        let serials = x509::revoked_serials(&bytes).map_err(|error| unusable(error.to_string()))?;
        return Ok(serials.into_iter().collect());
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
        match x509::revoked_serials(&der) {
            Ok(serials) => lists.push(serials),
            Err(error) if label.contains("CRL") => return Err(unusable(format!("line {line}: {error}"))),
            // Some files also have the certificates of the CAs.
            Err(_) => {}
        }
    }
    match lists.is_empty() {
        true => Err(unusable("the file has no PEM block X509 CRL".to_owned())),
        false => Ok(lists.into_iter().flatten().collect()),
    }
}

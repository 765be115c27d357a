//! Certificate revocation lists.

use crate::file_reloader::FileReloader;
use crate::verify::VerificationFailure;
use crate::{Error, files};
use rustls::CertificateError;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use x509::Certificate;

/// A revocation list in a file, which is reloaded if it has changed before a handshake.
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

fn revoked_serials(path: &Path) -> Result<HashSet<Vec<u8>>, Error> {
    let bytes = files::read(path)?;
    let blocks = x509::pem::parse(&bytes).blocks;
    let list = blocks.into_iter().find(|block| block.label == "X509 CRL");
    let serials = x509::revoked_serials(&list.map_or(bytes, |block| block.der));
    let serials = serials.map_err(|error| Error::Content {
        path: path.to_owned(),
        what: "certificate revocation list",
        reason: error.to_string(),
    })?;
    Ok(serials.into_iter().collect())
}

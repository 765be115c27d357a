//! The certificates that a setup has issued. A renewal overwrites the one in a folder, but that one stays valid, and
//! revoking it takes its serial number.

use super::authority::{self, Authorities, Files, PemCertificate};
use super::folder::{Folder, RECORDS};
use crate::Result;
use x509::{Certificate, PublicKey};

pub(super) const ISSUED: &str = "issued.pem";
/// Version 0.5 keeps no records, so a certificate that it has issued may have predecessors that nobody knows.
const FOUND: &str = "found.pem";
pub(super) const AUTHORITIES: &str = "authorities.pem";

#[derive(Default)]
pub(super) struct Records {
    issued: Vec<PemCertificate>,
    /// Those that were in a folder without having been recorded.
    found: Vec<PemCertificate>,
    /// The CAs that the setup has given to its folders, and may therefore remove from them.
    authorities: Vec<PemCertificate>,
}

impl Records {
    /// Reads the records, and adds the setup's certificates that are missing from them.
    pub(super) fn load(folder: &Folder, authorities: &Authorities) -> Result<Records> {
        let read = |file| folder.certificates(&folder.dir().join(RECORDS).join(file));
        let mut records = Records {
            issued: read(ISSUED)?,
            found: read(FOUND)?,
            authorities: read(AUTHORITIES)?,
        };
        records.add_authorities(authorities);
        for pair in folder.pairs()? {
            // One damaged folder must not keep the others from being renewed.
            let own = folder.certificates(&pair.certificate()).unwrap_or_default();
            if let Some(own) = own.into_iter().next()
                && !records.has(&own.certificate)
                && authorities.has_issued(&own.certificate)
            {
                records.found.push(own);
            }
        }
        Ok(records)
    }

    /// Adds the certificates among new files.
    pub(super) fn add(&mut self, files: &Files) {
        let has_key = |name: &str| {
            let key = name.strip_suffix(".pem").map(|pair| format!("{pair}.key"));
            files.iter().any(|(other, _)| Some(other) == key.as_ref())
        };
        for (_, text) in files.iter().filter(|(name, _)| has_key(name)) {
            self.issued
                .extend(authority::parse_all(text).into_iter().flatten());
        }
    }

    fn add_authorities(&mut self, authorities: &Authorities) {
        for ca in authorities
            .clients
            .trusted
            .iter()
            .chain(&authorities.peers.trusted)
        {
            if !self
                .authorities
                .iter()
                .any(|known| known.certificate == ca.certificate)
            {
                self.authorities.push(ca.clone());
            }
        }
    }

    pub(super) fn has_authority(&self, ca: &Certificate) -> bool {
        let mut known = self.authorities.iter();
        known.any(|known| known.certificate.public_key() == ca.public_key())
    }

    pub(super) fn has(&self, certificate: &Certificate) -> bool {
        self.all().any(|known| known == certificate)
    }

    pub(super) fn has_key(&self, key: &PublicKey) -> bool {
        self.all().any(|known| known.public_key() == key)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Certificate> {
        let all = self.issued.iter().chain(&self.found);
        all.map(|known| &known.certificate)
    }

    /// Returns the certificates of the member and the client with this name.
    pub(super) fn of(&self, name: &str) -> impl Iterator<Item = &Certificate> {
        self.all()
            .filter(move |certificate| authority::holder(certificate).as_deref() == Some(name))
    }

    /// Returns whether the CAs may have issued certificates that are not recorded.
    pub(super) fn may_be_incomplete(&self, authorities: &Authorities) -> bool {
        let mut found = self.found.iter();
        found.any(|found| authorities.has_issued(&found.certificate))
    }

    pub(super) fn files(&self) -> Files {
        let file = |name: &str, all: &[PemCertificate]| {
            let text = String::from_iter(all.iter().map(|known| &*known.pem));
            (!all.is_empty()).then(|| (name.to_owned(), text))
        };
        Files::from_iter(
            [
                file(ISSUED, &self.issued),
                file(FOUND, &self.found),
                file(AUTHORITIES, &self.authorities),
            ]
            .into_iter()
            .flatten(),
        )
    }
}

//! Refuses an update that would overwrite the operator's own certificates, or whose certificates would not work with the
//! folders as they are.

use super::authority::{self, Authorities, Authority, Files, PEER, PemCertificate};
use super::folder::{AUTHORITIES, CLIENTS, Folder, MEMBERS, Pair};
use super::records::Records;
use crate::Result;
use ctl::Failure;
use std::collections::BTreeMap;
use std::path::Path;
use x509::Certificate;

/// New files, by the group and the name of their folder.
pub(super) type Changes = BTreeMap<(&'static str, String), Files>;

pub(super) struct Check<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) authorities: &'a Authorities,
    pub(crate) records: &'a Records,
    pub(crate) now_secs: i64,
}

impl Check<'_> {
    pub(super) fn run(&self, changes: &Changes) -> Result {
        let has_keys = |files: &Files| files.iter().any(|(name, _)| name.ends_with(".key"));
        let issues_for =
            |wanted| (changes.iter()).any(|((group, _), files)| *group == wanted && has_keys(files));
        for pair in self.folder.pairs()? {
            let is_peer = pair.group == MEMBERS && pair.stem == PEER;
            let ca = if is_peer {
                &self.authorities.peers
            } else {
                &self.authorities.clients
            };
            let mut files = changes
                .get(&(pair.group, pair.name.clone()))
                .into_iter()
                .flatten();
            let successor = files.find(|(name, _)| *name == format!("{}.pem", pair.stem));
            let is_trust_replaced = changes
                .get(&(pair.group, pair.name.clone()))
                .into_iter()
                .flatten();
            let is_trust_replaced = is_trust_replaced
                .map(|(name, _)| name)
                .any(|name| *name == ca.file());
            if let Some((_, successor)) = successor {
                self.check_own(&pair, &authority::parse(successor).map_err(Failure::error)?)?;
            }
            // A new member must trust all that the others trust.
            if is_trust_replaced || (pair.group == MEMBERS && issues_for(MEMBERS)) {
                self.check_known_authorities(&pair, ca)?;
            }
            if issues_for(MEMBERS) || (issues_for(CLIENTS) && pair.group == MEMBERS && !is_peer) {
                self.check_mutual_trust(&pair, ca)?;
            }
        }
        Ok(())
    }

    /// Checks that the setup has issued a certificate and made its key.
    fn check_own(&self, pair: &Pair, successor: &Certificate) -> Result {
        let is_own = |old: &PemCertificate| {
            self.records.has(&old.certificate) && old.certificate.subject() == successor.subject()
        };
        if !self.folder.certificates(&pair.certificate())?.iter().all(is_own) {
            return Err(foreign(&pair.certificate()));
        }
        let path = pair.folder.join(format!("{}.key", pair.stem));
        let Some(key) = self.folder.read_optional(&path)? else {
            return Ok(());
        };
        if !authority::public_key(&key).is_some_and(|key| self.records.has_key(&key)) {
            return Err(Failure::error(format!(
                "{} is not the key of a certificate that this setup has issued, and nothing was changed. To get a new \
                 key, move the file away",
                path.display()
            )));
        }
        Ok(())
    }

    fn check_known_authorities(&self, pair: &Pair, ca: &Authority) -> Result {
        let path = pair.folder.join(ca.file());
        let trusted = self.folder.certificates(&path)?;
        match (trusted.iter()).find(|trusted| !self.records.has_authority(&trusted.certificate)) {
            None => Ok(()),
            Some(_) if !trusted.iter().any(|trusted| ca.is(&trusted.certificate)) => Err(foreign(&path)),
            Some(unknown) => Err(Failure::error(format!(
                "{} also trusts the CA {:?}, which new files would lack, and nothing was changed. Append that CA to {}",
                path.display(),
                unknown.certificate.subject(),
                self.folder.path(AUTHORITIES, &ca.file()).display()
            ))),
        }
    }

    /// Checks that a folder and the new files accept each other, so that they can be installed in any order. What has
    /// expired does not work anyway.
    fn check_mutual_trust(&self, pair: &Pair, ca: &Authority) -> Result {
        let is_current = |one: &PemCertificate| one.certificate.not_after().0 >= self.now_secs;
        let path = pair.folder.join(ca.file());
        let trusted = self.folder.certificates(&path)?;
        let own = self.folder.certificates(&pair.certificate())?;
        let is_dropped = |own: &&PemCertificate| is_current(own) && !ca.accepts(&own.certificate);
        if let Some(own) = own.first().filter(is_dropped) {
            if self.records.has(&own.certificate) {
                let file = self.folder.path(AUTHORITIES, &ca.file());
                let fault = format!("lacks the CA that has issued {}", pair.certificate().display());
                return Err(skipped_step(&file, &fault));
            }
            // Whether members accept a client of another CA depends only on their own files.
            if pair.group == MEMBERS {
                return Err(foreign(&pair.certificate()));
            }
        }
        if trusted.iter().any(is_current) && !trusted.iter().any(|trusted| ca.is(&trusted.certificate)) {
            if !trusted
                .iter()
                .any(|trusted| self.records.has_authority(&trusted.certificate))
            {
                return Err(foreign(&path));
            }
            return Err(skipped_step(
                &path,
                "lacks the CA that would sign the new certificates",
            ));
        }
        Ok(())
    }
}

fn foreign(path: &Path) -> Failure {
    Failure::error(format!(
        "{} was not issued by this setup, and nothing was changed. Get new certificates from the CA that issued it, as \
         docs/operate/certificates.md#use-your-own-ca describes",
        path.display()
    ))
}

fn skipped_step(path: &Path, fault: &str) -> Failure {
    Failure::error(format!(
        "{} {fault}, so connections would fail. Nothing was changed. Restore the folder ca, and use `setup renew --ca` to \
         replace the CAs",
        path.display()
    ))
}

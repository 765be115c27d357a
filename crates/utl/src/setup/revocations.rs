//! The revocation list. One file serves both ports, and the records and each member have a copy of it.
//!
//! The list only grows. It is the union of all copies, so restoring an old folder cannot take a revocation back. For the
//! same reason, the installer compares it with the list on the machine, by the lines before the PEM blocks.

use super::authority::{self, Authorities};
use super::folder::{Folder, MEMBERS, RECORDS};
use super::records::Records;
use crate::Result;
use ctl::Failure;
use std::collections::BTreeSet;
use support::seeded_bugs::seeded_bug;
use x509::Certificate;

pub(super) const LIST: &str = "revocations.crl";

support::seeded_bugs::declare! {
    /// Bugs that the model of revocations must find.
    pub(crate) enum RevocationBug {
        /// Only the newest certificate of a name is revoked.
        OnlyNewest,
        /// Only the copy that was read last counts.
        LastCopyWins,
    }
}

#[derive(Default)]
pub(super) struct Revocations {
    serials: BTreeSet<Vec<u8>>,
    /// The copies of [`LIST`], with the number of their entries.
    copies: Vec<(usize, String)>,
}

impl Revocations {
    /// Reads all copies, and the other lists that the operator has put into the records.
    #[seeded_bug(RevocationBug::LastCopyWins, all.serials.extend(serials) => all.serials = serials)]
    pub(super) fn load(folder: &Folder) -> Result<Revocations> {
        let mut paths = folder.files(RECORDS)?;
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "crl"));
        let members = folder.names(MEMBERS)?;
        paths.extend(members.iter().map(|name| folder.path(MEMBERS, name).join(LIST)));
        let mut all = Revocations::default();
        for path in paths {
            let Some(bytes) = folder.read_optional(&path)? else {
                continue;
            };
            let serials = parse(&bytes).ok_or_else(|| {
                Failure::error(format!(
                    "the revocation list {} is damaged, and nothing was changed. Replace it with a copy of \
                     /etc/quorate/{LIST} from a member's machine",
                    path.display()
                ))
            })?;
            if path.ends_with(LIST)
                && let Ok(text) = String::from_utf8(bytes)
            {
                all.copies.push((serials.len(), text.replace("\r\n", "\n")));
            }
            all.serials.extend(serials);
        }
        Ok(all)
    }

    pub(super) fn has(&self, certificate: &Certificate) -> bool {
        self.serials.contains(certificate.serial())
    }

    /// Adds all recorded certificates of a name. Returns their number.
    #[seeded_bug(RevocationBug::OnlyNewest, Vec::from_iter(..) => Vec::from_iter(records.of(name).last()))]
    pub(super) fn revoke(&mut self, records: &Records, name: &str) -> usize {
        let known = Vec::from_iter(records.of(name));
        let mut serials = BTreeSet::from_iter(known.iter().map(|own| own.serial().to_vec()));
        let count = serials.len();
        self.serials.append(&mut serials);
        count
    }

    pub(super) fn add(&mut self, certificate: &Certificate) {
        self.serials.insert(certificate.serial().to_vec());
    }

    /// Returns the text of the list. An existing copy is reused if it says the same.
    pub(super) fn text(&self, authorities: &Authorities, records: &Records, now_secs: i64) -> Result<String> {
        let signers = [&authorities.clients, &authorities.peers];
        let mut header = format!(
            "Written by `quorateutl setup`, for {} and {}.\n",
            signers[0].certificate.subject(),
            signers[1].certificate.subject()
        );
        for serial in &self.serials {
            let known = records.all().find(|known| known.serial() == serial);
            let holder = known.and_then(authority::holder).unwrap_or_default();
            let line = format!("revoked {} {}", hex::encode(serial), holder.escape_default());
            header += &format!("{}\n", line.trim_end());
        }
        let begin = format!("{header}-----BEGIN");
        if let Some(text) = self.complete_copies().find(|text| text.starts_with(&begin)) {
            return Ok(text.clone());
        }
        // The serial numbers are random, so it does no harm that each CA lists those of the other too.
        for signer in signers {
            header += &signer.revocation_list(&self.serials, now_secs)?;
        }
        Ok(header)
    }

    /// Returns the text for an installer, which does not need the keys of the CAs. `None` if the setup has no list.
    pub(super) fn newest_copy(&self, member: &str) -> Result<Option<&String>> {
        let copy = self.complete_copies().next();
        if copy.is_none() && !self.serials.is_empty() {
            return Err(Failure::error(format!(
                "{LIST} lacks entries of another list in the setup; run `setup renew {member}` to merge them"
            )));
        }
        Ok(copy)
    }

    fn complete_copies(&self) -> impl Iterator<Item = &String> {
        let complete = self.copies.iter().filter(|(len, _)| *len == self.serials.len());
        complete.map(|(_, text)| text)
    }
}

/// Returns the serial numbers in a file of PEM or DER, unless it is damaged.
fn parse(bytes: &[u8]) -> Option<BTreeSet<Vec<u8>>> {
    let file = x509::pem::parse(bytes);
    let mut lists = Vec::from_iter(file.blocks.iter().map(|block| &*block.der));
    if lists.is_empty() {
        lists.push(bytes);
    }
    let mut serials = BTreeSet::new();
    for der in lists {
        serials.extend(x509::revoked_serials(der).ok()?);
    }
    file.damaged.is_empty().then_some(serials)
}

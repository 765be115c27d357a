//! The way from new certificates to the disk, for all commands that extend a setup. Nothing is written before everything
//! has been read, issued and checked.

use super::authority::{Authorities, Files, Validity};
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use super::provenance::{Changes, Check};
use super::records::Records;
use super::revocations::{LIST, Revocations};
use crate::Result;
use std::collections::BTreeMap;

pub(super) struct Update<'a> {
    folder: &'a Folder,
    pub authorities: Authorities,
    /// Without the certificates of this update.
    pub records: Records,
    pub revocations: Revocations,
    folders: Changes,
    /// By the name of the client. Their certificates are not from the CAs, and so are not recorded.
    proxies: BTreeMap<String, Files>,
}

impl Update<'_> {
    pub(super) fn begin(folder: &Folder) -> Result<Update<'_>> {
        let authorities = folder.authorities()?;
        Ok(Update {
            folder,
            records: Records::load(folder, &authorities)?,
            revocations: Revocations::load(folder)?,
            authorities,
            folders: Changes::new(),
            proxies: BTreeMap::new(),
        })
    }

    /// Adds files for the folder of a member or a client.
    pub(super) fn add(&mut self, group: &'static str, name: &str, files: Files) {
        let entry = self.folders.entry((group, name.to_owned()));
        entry.or_default().extend(files);
    }

    /// Adds files for the proxy of a client, which gets the current revocation list with them.
    pub(super) fn add_proxy(&mut self, name: &str, files: Files) {
        self.proxies.insert(name.to_owned(), files);
    }

    /// Returns warnings, for the end of the command's output.
    pub(super) fn commit(mut self, validity: Validity) -> Result<String> {
        let now_secs = validity.now_secs;
        let check = Check {
            folder: self.folder,
            authorities: &self.authorities,
            records: &self.records,
            now_secs,
        };
        check.run(&self.folders)?;
        let list = self
            .revocations
            .text(&self.authorities, &self.records, now_secs)?;
        for name in self.folder.names(MEMBERS)? {
            self.add(MEMBERS, &name, Files::new());
        }
        for ((group, _), files) in &mut self.folders {
            self.records.add(files);
            if *group == MEMBERS {
                files.push((LIST.to_owned(), list.clone()));
            }
        }
        for (name, mut files) in std::mem::take(&mut self.proxies) {
            files.push((LIST.to_owned(), list.clone()));
            self.add(CLIENTS, &name, files);
        }
        // The records come first, so that an interruption leaves no certificate that cannot be revoked.
        let mut records = self.records.files();
        records.push((LIST.to_owned(), list));
        self.folder.write("", RECORDS, &records)?;
        for ((group, name), files) in &self.folders {
            self.folder.write(group, name, files)?;
        }
        Ok(self.authorities.expiry_warning(validity).unwrap_or_default())
    }
}

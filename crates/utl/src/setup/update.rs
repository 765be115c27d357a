//! The way from new certificates into the folder, together with their records and the revocation list.

use super::authority::{Authorities, Files, Validity};
use super::environment::{self, ENVIRONMENT};
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use super::names::ROOT;
use super::provenance::{Changes, Check};
use super::records::Records;
use super::revocations::{LIST, Revocations};
use super::{proxy, replacement};
use crate::Result;
use ctl::Failure;
use std::collections::BTreeMap;

pub(super) struct Update<'a> {
    folder: &'a Folder,
    pub(crate) authorities: Authorities,
    /// Without the certificates of this update.
    pub(crate) records: Records,
    pub(crate) revocations: Revocations,
    folders: Changes,
    /// By the name of the client. Their certificates are not from the CAs, and so are not recorded.
    proxies: BTreeMap<String, Files>,
}

impl Update<'_> {
    pub(super) fn begin(folder: &Folder) -> Result<Update<'_>> {
        let authorities = replacement::authorities(folder)?;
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

    /// Adds the folder of a new client.
    pub(super) fn add_client(
        &mut self,
        name: &str,
        is_user: bool,
        endpoints: &str,
        ports: &mut proxy::Ports,
        validity: Validity,
    ) -> Result {
        let path = std::path::absolute(self.folder.path(CLIENTS, name)).map_err(Failure::io)?;
        let mut files = self.authorities.client(name, is_user, validity)?;
        files.push((ENVIRONMENT.to_owned(), environment::text(name, &path, endpoints)));
        self.add(CLIENTS, name, files);
        if name != ROOT {
            self.add_proxy(name, proxy::create(name, ports, validity.now_secs)?);
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.folders.is_empty()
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
        let mut records = self.records.files();
        records.push((LIST.to_owned(), list));
        self.folder.write("", RECORDS, &records);
        for ((group, name), files) in &self.folders {
            self.folder.write(group, name, files);
        }
        Ok(self.authorities.expiry_warning(validity).unwrap_or_default())
    }
}
